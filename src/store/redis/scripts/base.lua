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
local function bucket_of(ms)
  return ms < 1 and '0' or text(math.min(math.floor(math.log(ms) / math.log(2) * 4) + 1, 127))
end

local function count_time(key, letter, ms)
  redis.pcall('HINCRBY', key, letter .. bucket_of(ms), '1')
  if ms < 1 then return end
  redis.pcall('HINCRBY', key, letter .. 'sum', text(ms))
  if (tonumber(redis.pcall('HGET', key, letter .. 'max')) or 0) < ms then redis.pcall('HSET', key, letter .. 'max', text(ms)) end
end

-- The statistics have a field 'open ID KEY' for each hold whose end is not logged yet, so that readers find the holds that
-- have expired. Its value is the end of the lease (ms), a space, and the hold's entry (common.lua) without long texts.
local function open_entry(life, since, fence, mode, state, details)
  local start = #details > 400 and (string.match(details, '^(.-),"message":') or string.match(details, '^(.-),"command":'))
  return text(now + life) .. ' ' .. since .. ' ' .. fence .. ' ' .. mode .. ' 0 ' .. state .. ' ' .. (start and start .. '}' or details)
end

-- False: `key` has no such field.
local function extend_open(key, field, life, state)
  local entry = key and redis.pcall('HGET', key, field)
  if type(entry) ~= 'string' then return false end
  return redis.pcall('HSET', key, field, (string.gsub(entry, '^%d+( %d+ %d+ %w+ %d+ )%d', text(now + life) .. '%1' .. state)))
end

-- Whether an event can simply be added: log and statistics are there, and their expiry is fresh.
local function is_kept_up(EVENTS, GROUPS, STATS)
  local left = STATS and redis.pcall('PTTL', STATS)
  return type(left) == 'number' and left > fresh and redis.pcall('EXISTS', EVENTS, GROUPS) == 2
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
