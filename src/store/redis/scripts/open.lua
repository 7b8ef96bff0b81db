-- Open holds. The statistics have a field 'open ID KEY' for each hold whose end is not logged yet, so that `klock log` and
-- `klock stats` find the holds that have expired. The value is the end of the lease (ms), a space, and the hold's entry (see
-- holder_of() in common.lua), whose message and command are cut off if the details exceed LONG_DETAILS.
local function open_entry(life, since, fence, mode, state, details)
  local start = #details > LONG_DETAILS and (string.match(details, '^(.-),"message":') or string.match(details, '^(.-),"command":'))
  return text(now + life) .. ' ' .. since .. ' ' .. fence .. ' ' .. mode .. ' 0 ' .. state .. ' ' .. (start and start .. '}' or details)
end

-- Updates the end of the lease and the state in the field of an open hold. Returns false if `key` has no such field.
local function extend_open(key, field, life, state)
  local entry = key and redis.pcall('HGET', key, field)
  if type(entry) ~= 'string' then return false end
  return redis.pcall('HSET', key, field, (string.gsub(entry, '^%d+( %d+ %d+ %w+ %d+ )%d', text(now + life) .. '%1' .. state)))
end
