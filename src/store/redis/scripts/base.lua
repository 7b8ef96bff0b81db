-- The start of every script that has a library. Redis makes each function anew at each call, so this file has only what the
-- short paths (short_*.lua) need too.
local time = redis.call('TIME')
local now_us = time[1] * 1000000 + time[2]
local now = (now_us - now_us % 1000) / 1000

-- How long (ms) the entry of an expired hold is kept, so that its end can be logged.
local after = 3600000
-- Log and statistics expire after a month without use. That is renewed once a minute, not with each event.
local month, fresh = '2592000000', 2592000000 - 60000
-- In the details of a waiter: see waiter_of() in common.lua.
local DUE = '{"due":(%d+),'

-- A whole number. tostring() would write 1.7e+15, '%.0f' is slow, and '%d' has only 32 bits on some servers.
-- Lua 5.4 (Dragonfly) fails on a fraction.
local function text(number)
  if number < 1e9 then return string.format('%d', number) end
  local low = number % 1e9
  return string.format('%d%09d', (number - low) / 1e9, low)
end

-- Times of `letter` are counted by buckets that grow by the fourth root of 2, with their sum and the longest (see
-- lease/statistics.hpp).
local function count_time(key, letter, ms, ms_text)
  if ms < 1 then return redis.pcall('HINCRBY', key, letter .. '0', '1') end
  local bucket = math.floor(math.log(ms) / math.log(2) * 4) + 1
  redis.pcall('HINCRBY', key, letter .. text(bucket < 127 and bucket or 127), '1')
  redis.pcall('HINCRBY', key, letter .. 'sum', ms_text)
  if (tonumber(redis.pcall('HGET', key, letter .. 'max')) or 0) < ms then redis.pcall('HSET', key, letter .. 'max', ms_text) end
end

local function write_index(INDEX, key, life)
  local left = INDEX and redis.pcall('PTTL', INDEX)
  if type(left) ~= 'number' then return end
  local last = left ~= -2 and redis.pcall('ZSCORE', INDEX, key)
  if type(last) == 'table' or (last and tonumber(last) >= now + life) then return end
  redis.pcall('ZADD', INDEX, text(now + life), key)
  -- Only a new entry makes the index grow.
  if left ~= -2 and not last then redis.pcall('ZREMRANGEBYSCORE', INDEX, '-inf', text(now - 1)) end
  if left < life then redis.pcall('PEXPIRE', INDEX, text(life)) end
end
