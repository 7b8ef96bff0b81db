-- The fast path of renew.lua, with the same arguments, replies and effect. On Redis 7.0 or later it handles
-- the usual case: our own exclusive hold, with at least half of its lease left, which nobody has joined or
-- has asked to stop. `break` leaves every other case to renew.lua, before anything is written.
local token, ttl, may = ARGV[1], tonumber(ARGV[2]), redis.acl_check_cmd
if not may or INDEX == K or ttl == 0 or ARGV[7] ~= '' or ARGV[9] ~= 'own' or ARGV[11] ~= '' then break end
if redis.call('EXISTS', REQUESTS, READERS, SLOTS, JOINED) > 0 or redis.pcall('GET', K) ~= token then break end
local state = string.match(redis.call('HGET', HOLDERS, token) or '', '^%d+ %d+ exclusive 0 ([03]) ')
if not state then break end
local left = redis.call('PTTL', K)
local asked, is_master = pcall(function()
  return not may('INFO') or string.find(redis.pcall('INFO', 'replication'), 'role:master', 1, true)
end)
if not asked or not is_master or left > ttl or left < ttl / 2 or redis.pcall('PEXPIRE', K, ARGV[2]) ~= 1 then break end

redis.call('PEXPIRE', HOLDERS, text(ttl + after))
write_index(K, ttl)
--include open
local field = 'open ' .. string.sub(token, 1, 12) .. ' ' .. K
if not extend_open(STATS, field, ttl, state) then extend_open(OTHER_STATS, field, ttl, state) end
return {'renewed', '', ARGV[2]}
