-- Wakes a waiter for a lock of python-redis-lock, as a release by that library does.
-- KEYS:
--   1  the lock's list of signals
-- Replies:
--   OK
--   the error WRONGTYPE  the key is not a list, and is left as it is
local kind = redis.call('TYPE', KEYS[1])['ok']
if kind ~= 'none' and kind ~= 'list' then return redis.error_reply('WRONGTYPE ' .. kind) end
redis.call('LPUSH', KEYS[1], '1')
redis.call('LTRIM', KEYS[1], '0', '0')
redis.call('PEXPIRE', KEYS[1], '1000')
return redis.status_reply('OK')
