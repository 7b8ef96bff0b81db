-- Writes the audit log (a stream) and the statistics. They only provide information: a lock must not fail
-- because of them.

-- Whether an event can be added without any upkeep: EVENTS, GROUPS and STATS exist, and the expiry of STATS
-- was renewed within the last minute.
local function is_kept_up()
  local left = STATS and redis.pcall('PTTL', STATS)
  return type(left) == 'number' and left > fresh and redis.pcall('EXISTS', EVENTS, GROUPS) == 2
end

local function number_at(key, field) return tonumber(redis.pcall('HGET', key, field)) or 0 end

-- Whether a group with this score in GROUPS is in regular use. The score is the time of the group's last use,
-- and ends in .5 once locks of the group have been acquired at least twice.
local function is_regular(score) return type(score) == 'string' and string.find(score, '.', 1, true) end

-- Whether a lock of our group, which is not in GROUPS, was acquired before. OTHER_STATS remembers up to 4096
-- such groups by their digests. If the answer is no, ours is added there.
local function comes_again()
  local digest = redis.sha1hex(STATS)
  local field, rest = 's' .. string.sub(digest, 1, 3), string.sub(digest, 4, 11)
  local seen = redis.pcall('HGET', OTHER_STATS, field)
  if seen == rest or number_at(STATS, 'acquired') > 0 then return true end
  if type(redis.pcall('HINCRBY', OTHER_STATS, 'acquired', '0')) == 'number' then redis.pcall('HSET', OTHER_STATS, field, rest) end
  return false
end

-- Removes from GROUPS the least recently used group that is not in regular use, and returns whether there was
-- one. That group's hash is not in KEYS, so it is left to expire.
local function drop_one_off()
  local groups = redis.pcall('ZRANGE', GROUPS, '0', '-1', 'WITHSCORES')
  for i = 1, #groups, 2 do
    if not is_regular(groups[i + 1]) then return redis.pcall('ZREM', GROUPS, groups[i]) == 1 end
  end
  return false
end

-- Returns the hash that counts the event `what`: STATS, after noting our group's use in GROUPS, or
-- OTHER_STATS if GROUPS has no room for our group. Returns nil if GROUPS cannot be read.
local function stats_key(what)
  local known = redis.pcall('ZSCORE', GROUPS, STATS)
  if type(known) == 'table' then return nil end
  local regular = is_regular(known) or number_at(STATS, 'acquired') > 1
  if not known then
    redis.pcall('ZREMRANGEBYSCORE', GROUPS, '-inf', text(now - month))
    local count = redis.pcall('ZCARD', GROUPS)
    if type(count) ~= 'number' then return OTHER_STATS end
    if count >= 500 then
      if what ~= 'acquired' or not comes_again() or not drop_one_off() then return OTHER_STATS end
      regular = true
    end
  end
  redis.pcall('ZADD', GROUPS, text(now) .. (regular and '.5' or ''), STATS)
  redis.pcall('PEXPIRE', GROUPS, month)
  return STATS
end

local letters = {waited = 'w', held = 'h', late = 'l'}

-- Counts the event `what` and its durations in the hash `key`. `state` is the state of the holder's entry.
local function count(key, what, state, facts)
  local number = redis.pcall('HINCRBY', key, what, '1')
  if what == 'acquired' and number == 2 and key == STATS then redis.pcall('ZADD', GROUPS, text(now) .. '.5', STATS) end
  for i = 1, #facts, 2 do
    local name, ms = facts[i], tonumber(facts[i + 1])
    if name == 'waited' and what == 'timed_out' and ms == 0 then redis.pcall('HINCRBY', key, 'refused', '1') end
    if name == 'ttl' then redis.pcall('HSET', key, state == HoldState.detached and 'uttl' or 'ttl', text(ms)) end
    local letter = letters[name]
    if letter == 'h' and state == HoldState.detached then letter = 'u' end
    if letter and (letter ~= 'w' or what == 'acquired') then count_time(key, letter, ms, text(ms)) end
  end
end

-- Counts a run's `result`: 'succeeded', 'failed', or '' for none. `at` is its time (ms), which for a failure may be long past.
local function count_result(key, result, at)
  if result == '' then return end
  redis.pcall('HINCRBY', key, result, '1')
  if result == 'succeeded' then return redis.pcall('HSET', key, 'last_success', text(at)) end
  if number_at(key, 'last_failure') < at then redis.pcall('HSET', key, 'last_failure', text(at)) end
end

-- The result to count for a hold whose run has reported none: 'failed' if a run had the hold and
-- its details have "has_result":true, else ''.
local function result_without_run(state, details)
  return state == HoldState.run and string.find(details, '"has_result":true', 1, true) and 'failed' or ''
end

local function append(what, key, id, mode, details, fence, facts)
  if fence ~= '' then facts = {'fence', fence, unpack(facts)} end
  return redis.pcall('XADD', EVENTS, 'MAXLEN', '~', Keep.events, '*', 'event', what, 'key', key, 'id', id, 'mode', mode,
                     'details', details, unpack(facts))
end

local ends = {expired = true, forced = true, lost = true, released = true}

-- Returns the name of each hold's last event in a part of the log, not counting stop_requested, or nil if the
-- log cannot be read. The arguments are those of XREVRANGE. The table is indexed by 'ID KEY', because a run
-- has the same id for all its locks.
local function last_events(...)
  local entries = EVENTS and redis.pcall('XREVRANGE', EVENTS, ...)
  if not entries or entries.err then return nil end
  local found = {}
  for _, entry in ipairs(entries) do
    local fields = {}
    for i = 1, #entry[2], 2 do fields[entry[2][i]] = entry[2][i + 1] end
    local hold = (fields.id or '') .. ' ' .. (fields.key or '')
    if fields.event ~= 'stop_requested' then found[hold] = found[hold] or fields.event end
  end
  return found
end

-- Returns the name of one hold's last event (see last_events()), '' if it has none among the latest 500
-- events, or nil if the log cannot be read.
local function last_event(key, id)
  local found = last_events('+', '-', 'COUNT', '500')
  return found and (found[id .. ' ' .. key] or '')
end

-- Closes the open holds (see open.lua) in the statistics hash `key` that expired so long ago that their entries in HOLDERS are
-- gone: logs and counts each as expired. Until that happens, `klock log` and `klock stats` find such holds themselves (see
-- expired_holds.hpp). The log is checked first, because a klock that uses another group may have
-- logged the end without removing the open hold's field.
local function close_expired(key)
  local fields, over, from, to = redis.pcall('HGETALL', key), {}, now, 0
  for i = 1, #fields, 2 do
    local ended, since = string.match(string.sub(fields[i], 1, 5) == 'open ' and fields[i + 1] or '', '^(%d+) (%d+) ')
    if ended and ended + 2 * after < now then
      over[#over + 1] = i
      from, to = math.min(from, tonumber(since)), math.max(to, ended + 2 * after)
    end
  end
  local told = #over > 0 and last_events(text(to), text(from)) or {}
  for _, i in ipairs(over) do
    local id, lock = string.match(fields[i], '^open (%S+) (.*)$')
    local ended, since, fence, mode, state, details = string.match(fields[i + 1], '^(%d+) (%d+) (%d+) (%w+) %d+ (%d) (.*)$')
    if redis.pcall('HDEL', key, fields[i]) == 1 and id and ended then
      local last, facts = told[id .. ' ' .. lock], {'held', text(math.max(ended - since, 0)), 'at', ended}
      if last ~= 'released' then count_result(key, result_without_run(state, details), tonumber(ended)) end
      if not ends[last or ''] then
        count(key, 'expired', state, facts)
        append('expired', lock, id, mode, details, fence, facts)
      end
    end
  end
end

-- Creates the statistics hash `key`, or does its upkeep, which is due once a minute: renews its expiry and
-- closes expired open holds. Returns false if we cannot count there.
local function keep_up(key)
  -- Another program's key must not get our expiry.
  if type(redis.pcall('HINCRBY', key, 'acquired', '0')) == 'table' then return false end
  local left = redis.pcall('PTTL', key)
  if type(left) == 'number' and left > fresh then return true end
  redis.pcall('HSETNX', key, 'since', text(now))
  redis.pcall('PEXPIRE', key, month)
  close_expired(key)
  return true
end

local function open_hold(key, field, entry) redis.pcall('HSET', key, field, entry) end

-- Removes the field of an open hold. Returns the statistics hash that had the field, and the end of the lease
-- (ms); or nil if no hash had it.
local function close_open(field)
  for _, key in ipairs(STATS and {STATS, OTHER_STATS} or {}) do
    local entry = redis.pcall('HGET', key, field)
    if type(entry) == 'string' and redis.pcall('HDEL', key, field) == 1 then return key, tonumber(string.match(entry, '^%d+') or '') end
  end
  return nil
end

local function is_of_other_group(details)
  local known, group = pcall(function() return cjson.decode(details).group end)
  return STATS and known and type(group) == 'string' and string.sub(OTHER_STATS, 1, -#'(other)' - 1) .. group ~= STATS
end

local function fact_of(facts, name)
  for i = 1, #facts, 2 do
    if facts[i] == name then return facts[i + 1] end
  end
  return nil
end

-- Logs and counts one event.
--   what    the name of the event; with '' only the result is counted. After 'count ' the event is only counted, and after
--           'log ' it is only logged (Event::Scope).
--   facts   further names and values for the log
--   likely  nil if the event is certainly not logged yet. Otherwise the event is an end of a hold that may be logged already,
--           and `likely` says whether to assume so if the log cannot be read.
local function write_event(what, key, id, mode, details, fence, state, facts, result, likely)
  local only, name = string.match(what, '^(%a+) (.*)$')
  what = name or what
  if only == 'log' then return EVENTS and append(what, key, id, mode, details, fence, facts) end
  if likely ~= nil then
    local told = last_event(key, id)
    if ends[told or ''] or (not told and likely) then return end
  end
  local field, at = 'open ' .. id .. ' ' .. key, now
  local stats, ended
  if ends[what] then stats, ended = close_open(field) end
  if what == 'expired' then
    -- The statistics of another group are not in KEYS. The hold stays open there until close_expired() finds it.
    if not stats and is_of_other_group(details) then return end
    at = math.min(ended or now, now)
    if at < now then facts = {'at', text(at), unpack(facts)} end
  end
  local kept_up = is_kept_up()
  local is_counted = what ~= 'stop_requested' and what ~= 'paused' and what ~= 'resumed'
  if STATS and stats ~= OTHER_STATS and is_counted then stats = kept_up and STATS or stats_key(what) end
  if stats and ((stats == STATS and kept_up) or keep_up(stats)) then
    if what ~= '' then count(stats, what, state, facts) end
    count_result(stats, result, at)
    local ttl = tonumber(fact_of(facts, 'ttl') or '')
    if ttl then open_hold(stats, field, open_entry(ttl, text(now), fence, mode, state, details)) end
  end
  if not EVENTS or what == '' or only then return end
  local added = append(what, key, id, mode, details, fence, facts)
  if type(added) == 'string' and not kept_up then redis.pcall('PEXPIRE', EVENTS, month) end
end

local function write_lease(key, id, life, state)
  local field = 'open ' .. id .. ' ' .. key
  return extend_open(STATS, field, life, state) or extend_open(OTHER_STATS, field, life, state)
end
