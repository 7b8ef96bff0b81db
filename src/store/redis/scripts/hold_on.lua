-- Renews an exclusive hold while its Cluster slot is being moved. The
-- lock's keys then lie on two servers, and only a script over a single key can run.
-- KEYS:
--   1  the lock's key
-- Replies:
--   {'renewed', '', left (ms), ''}  as from renew.lua
--   the error TRYAGAIN              the key does not have our token; renew.lua has to find out why
local ttl = tonumber(Arg.ttl)
if redis.call('TYPE', KEYS[1])['ok'] ~= 'string' or redis.call('GET', KEYS[1]) ~= Arg.token then
  return redis.error_reply('TRYAGAIN the slot is being moved')
end
if redis.call('PTTL', KEYS[1]) < ttl then redis.call('PEXPIRE', KEYS[1], Arg.ttl) end
return {'renewed', '', redis.call('PTTL', KEYS[1]), ''}
