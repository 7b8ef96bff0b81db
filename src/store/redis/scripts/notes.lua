-- On a Cluster, writes the updates for the index, the log and the statistics that scripts on other slots
-- have returned (see keys.lua).
-- KEYS:
--   INDEX, EVENTS, GROUPS, STATS, OTHER_STATS, JOBS, as in keys.lua
-- Reply:
--   {'done'[, untidy]}  see write_job() in base.lua
INDEX, EVENTS, GROUPS, STATS, OTHER_STATS, JOBS = unpack(KEYS)
local untidy
-- An event that is written more than this many ms after it happened is logged with its original time.
local late = 1000

-- After a stall of this server, the lines of a job arrive in any order, and some of them twice. So a line goes before the lines
-- that have overtaken it. A line from the future is not among those: the clock has been set back since.
local function insert(record, line, at)
  if string.find(record, line, 1, true) then return record end
  local place
  for start, written in string.gmatch(record, '()\n(%d+)') do
    place = tonumber(written) > at and tonumber(written) <= now and (place or start)
  end
  return place and string.sub(record, 1, place - 1) .. line .. string.sub(record, place) or record .. line
end

local function write_late_event(at, what, key, id, mode, details, fence, state, facts, result, likely)
  if now - at > late then
    facts[#facts + 1] = 'at'
    facts[#facts + 1] = text(at)
  end
  write_event(what, key, id, mode, details, fence, state, facts, result, likely)
end

for number, packed in ipairs(Arg.updates) do
  for _, note in ipairs(cmsgpack.unpack(packed)) do
    local kind, at, arguments = unpack(note)
    if kind == Update.event then
      -- An event must not be logged twice.
      if number > tonumber(Arg.doubtful) then write_late_event(at, unpack(arguments)) end
    elseif kind == Update.job then
      arguments[#arguments + 1] = insert
      untidy = write_job(unpack(arguments))
    else
      local key, life, id, state = unpack(arguments)
      if kind == Update.lease then write_lease(key, id, at + life - now, state) else write_index(key, at + life - now) end
    end
  end
end
return {'done', untidy}
