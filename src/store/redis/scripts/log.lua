-- In front of common.lua and of notes.lua: the audit log (a stream) and the statistics. They only
-- provide information: a lock must not fail because of them.
local INDEX, EVENTS, GROUPS, STATS, OTHER_STATS

-- The statistics key of our group, or OTHER_STATS if there are too many groups.
local function stats_key()
  local known = redis.pcall('ZSCORE', GROUPS, STATS)
  if type(known) == 'table' then return nil end
  if not known then
    redis.pcall('ZREMRANGEBYSCORE', GROUPS, '-inf', text(now - month))
    local count = redis.pcall('ZCARD', GROUPS)
    if type(count) ~= 'number' or count >= 500 then return OTHER_STATS end
  end
  redis.pcall('ZADD', GROUPS, text(now), STATS)
  redis.pcall('PEXPIRE', GROUPS, month)
  return STATS
end

local letters = {waited = 'w', held = 'h', late = 'l'}

-- `state`: of the holder's entry.
local function count(what, state, facts, kept_up)
  local key = STATS and (kept_up and STATS or stats_key())
  if not key then return end
  -- Another program's key must not get our expiry.
  if type(redis.pcall('HINCRBY', key, what, '1')) == 'table' then return end
  for i = 1, #facts, 2 do
    local name, ms = facts[i], tonumber(facts[i + 1])
    if name == 'waited' and what == 'timed_out' and ms == 0 then redis.pcall('HINCRBY', key, 'refused', '1') end
    if name == 'ttl' then redis.pcall('HSET', key, state == '4' and 'uttl' or 'ttl', text(ms)) end
    local letter = letters[name]
    if letter == 'h' and state == '4' then letter = 'u' end
    if letter and (letter ~= 'w' or what == 'acquired') then count_time(key, letter, ms) end
  end
  if kept_up then return end
  redis.pcall('HSETNX', key, 'since', text(now))
  redis.pcall('PEXPIRE', key, month)
end

local ends = {expired = true, forced = true, lost = true}

-- The last logged event of the hold `id` (a run has the same id for all its locks); '': none of late. nil: the log cannot be
-- read.
local function last_event(key, id)
  local entries = EVENTS and redis.pcall('XREVRANGE', EVENTS, '+', '-', 'COUNT', '500')
  if not entries or entries.err then return nil end
  for _, entry in ipairs(entries) do
    local fields = {}
    for i = 1, #entry[2], 2 do fields[entry[2][i]] = entry[2][i + 1] end
    if fields.id == id and fields.key == key and fields.event ~= 'stop_requested' then return fields.event end
  end
  return ''
end

-- `facts`: further names and values. `likely` is for an end that may be logged already: what to assume if the log cannot be
-- read. nil: it is not logged yet.
local function write_event(what, key, id, mode, details, fence, state, facts, likely)
  if likely ~= nil then
    local told = last_event(key, id)
    if ends[told or ''] or (not told and likely) then return end
  end
  local kept_up = is_kept_up(EVENTS, GROUPS, STATS)
  if what ~= 'stop_requested' then count(what, state, facts, kept_up) end
  if not EVENTS then return end
  if fence ~= '' then facts = {'fence', fence, unpack(facts)} end
  local added = redis.pcall('XADD', EVENTS, 'MAXLEN', '~', '10000', '*', 'event', what, 'key', key, 'id', id, 'mode', mode,
                            'details', details, unpack(facts))
  if type(added) == 'string' and not kept_up then redis.pcall('PEXPIRE', EVENTS, month) end
end
