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
for _, packed in ipairs(Arg.updates) do
  for _, note in ipairs(cmsgpack.unpack(packed)) do
    local at, what, key, id, state = unpack(note)
    if type(what) == 'table' then
      local facts = what[8]
      if now - at > late then
        facts[#facts + 1] = 'at'
        facts[#facts + 1] = text(at)
      end
      write_event(unpack(what))
    elseif what == 'job' then
      untidy = write_job(unpack(key))
    elseif id then
      write_lease(key, id, at + what - now, state)
    else
      write_index(key, at + what - now)
    end
  end
end
return {'done', untidy}
