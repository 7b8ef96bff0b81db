-- The first part of every script that uses the library files (see interface.cmake). Redis creates each function anew at
-- each call, so this file has only what the fast paths (short_*.lua) need too.
local time = redis.call('TIME')
local now_us = time[1] * 1000000 + time[2]
local now = (now_us - now_us % 1000) / 1000

-- The keys that all locks of a prefix share. keys.lua or notes.lua sets them.
local INDEX, EVENTS, GROUPS, STATS, OTHER_STATS, JOBS
-- Whether short_acquire.lua has found the server and our rights in order. That holds for all calls of many.lua.
local is_fit = false

-- How long (ms) the entry of an expired hold is kept, so that its end can be logged.
local after = 3600000
-- The log and the statistics expire after a `month` (ms) without use. Their expiry is renewed only when at
-- most `fresh` ms are left, so once a minute at most and not with each event.
local month, fresh = '2592000000', 2592000000 - 60000
-- Sizes in bytes: of details that open.lua shortens, and of a job's record that is due for tidying.
local LONG_DETAILS, LONG_RECORD = 400, 4096
-- Matches the time (ms) at which a waiter's next poll is due, at the start of its details: see waiter_of() in
-- common.lua.
local DUE = '{"due":(%d+),'

-- Formats a whole number. tostring() would write 1.7e+15, '%.0f' is slow, and '%d' has only 32 bits on some servers. With Lua
-- 5.4 (Dragonfly) this function fails if the number has a fraction.
local function text(number)
  if number < 1e9 then return string.format('%d', number) end
  local low = number % 1e9
  return string.format('%d%09d', (number - low) / 1e9, low)
end

-- Adds the duration `ms` to a histogram in the hash `key`. The histogram's fields begin with `letter`: a count for each bucket,
-- the sum and the maximum. The buckets grow by the fourth root of 2 (see lease/statistics.hpp).
local function count_time(key, letter, ms, ms_text)
  if ms < 1 then return redis.pcall('HINCRBY', key, letter .. '0', '1') end
  local bucket = math.floor(math.log(ms) / math.log(2) * 4) + 1
  redis.pcall('HINCRBY', key, letter .. text(bucket < 127 and bucket or 127), '1')
  redis.pcall('HINCRBY', key, letter .. 'sum', ms_text)
  if (tonumber(redis.pcall('HGET', key, letter .. 'max')) or 0) < ms then redis.pcall('HSET', key, letter .. 'max', ms_text) end
end

local function write_index(key, life)
  local left = INDEX and redis.pcall('PTTL', INDEX)
  if type(left) ~= 'number' then return end
  local last = left ~= -2 and redis.pcall('ZSCORE', INDEX, key)
  if type(last) == 'table' or (last and tonumber(last) >= now + life) then return end
  redis.pcall('ZADD', INDEX, text(now + life), key)
  -- Expired entries are removed only when a new entry is added, because nothing else makes the index grow.
  if left ~= -2 and not last then redis.pcall('ZREMRANGEBYSCORE', INDEX, '-inf', text(now - 1)) end
  if left < life then redis.pcall('PEXPIRE', INDEX, text(life)) end
end

-- Appends a line to the record of a job (jobs/job_record.hpp). `job` is its name, a tab and the client's part of the line.
-- Returns what the client should tidy, or nil: the name if this record is long, and a space for all records after 50 new ones.
-- If `insert` is given, that function puts the line into the record, and returns the new record.
local function write_job(job, at, what, held, result, insert)
  local name, rest = string.match(job, '^([^\t]+)(.*)$')
  local before = JOBS and name and (redis.pcall('HGET', JOBS, name) or '')
  if type(before) ~= 'string' then return nil end
  -- The field '' counts the new records. A user who may not count could not keep their number down.
  local count = before == '' and redis.pcall('HINCRBY', JOBS, '', '0')
  if type(count) == 'table' then
    if not string.find(count.err, 'not an integer', 1, true) then return nil end
    redis.pcall('HDEL', JOBS, '')
  end
  local line = '\n' .. text(at) .. '\t' .. what .. '\t' .. held .. '\t' .. result .. rest
  redis.pcall('HSET', JOBS, name, insert and insert(before, line, at) or before .. line)
  if before == '' or what == 'acquired' then redis.pcall('PEXPIRE', JOBS, Keep.jobs_ms) end
  if what == 'acquired' then return nil end
  if #before > LONG_RECORD then return name end
  local is_new = not string.find(before, '\n', 2, true)
  return is_new and (tonumber(redis.pcall('HINCRBY', JOBS, '', '1')) or 1) % 50 == 0 and ' ' or nil
end
