-- In front of every script that deals with a lock, behind log.lua. A script touches the keys in KEYS alone, always in this
-- order. ONCE is K again where there is no marker; a user who may not use the last ones leaves them out. INDEX is K where
-- they lie in another slot of a Cluster: the notes for them are then part of the answer, {notes (packed; '': none),
-- answer}, and notes.lua writes it.
local K, HOLDERS, WAITERS, QUEUE, FENCE, REQUESTS, READERS, SLOTS, JOINED, ONCE = unpack(KEYS, 1, 10)
INDEX, EVENTS, GROUPS, STATS, OTHER_STATS = unpack(KEYS, 11)
local notes = INDEX == K and {} or nil

local function id_of(token) return string.sub(token, 1, 12) end

-- The value of K while several hold it: READERS and SLOTS tell who they are, with the time (ms) when each lease ends.
local MARK = 'klock:shared'

-- The type of K, its value (strings only), and who has the lock: 'none', 'one' (klock's or not), 'several'. `joined`:
-- whether nested runs have joined a hold. JOINED has 'HOLDER:OWN' (tokens) for each, with its expiry time.
local kind, value, held, joined

-- Where a hold or a grant of `token` is stored: K, READERS or SLOTS. nil: there is none.
local function place_of(token)
  if held == 'one' then return value == token and K or nil end
  if held == 'none' then return nil end
  return redis.call('ZSCORE', READERS, token) and READERS or redis.call('ZSCORE', SLOTS, token) and SLOTS or nil
end

-- 'slots3' has a cap of 3.
local function cap_of(mode) return tonumber(string.match(mode, '^slots(%d+)$')) end

local function extend(key, life)
  if redis.call('PTTL', key) < life then redis.call('PEXPIRE', key, text(life)) end
end

-- K outlasts the longest of the leases under it.
local function keep_mark(life)
  if kind == 'none' then
    redis.call('SET', K, MARK, 'PX', text(life))
    kind, value, held = 'string', MARK, 'several'
  else
    extend(K, life)
  end
end

-- Sets the expiry of the token at `place`, and adds the token if it is missing.
local function lease(token, place, life)
  if place == K then
    if value == token then redis.call('PEXPIRE', K, text(life))
    else redis.call('SET', K, token, 'PX', text(life)) end
    kind, value, held = 'string', token, 'one'
  else
    redis.call('ZADD', place, text(now + life), token)
    extend(place, life)
    keep_mark(life)
  end
end

local function place_for(mode) return mode == 'exclusive' and K or mode == 'shared' and READERS or SLOTS end

-- Makes K expire with the last of its holders.
local function settle_mark()
  local last = 0
  for _, set in ipairs({READERS, SLOTS}) do
    last = math.max(last, tonumber(redis.call('ZREVRANGE', set, '0', '0', 'WITHSCORES')[2]) or 0)
  end
  if last > now then
    redis.call('PEXPIRE', K, text(last - now))
  else
    redis.call('DEL', K)
    kind, value, held = 'none', nil, 'none'
  end
end

local function take_out(token, place)
  redis.call('ZREM', place, token)
  settle_mark()
end

local function split_join(member) return string.match(member, '^(%w+):(%w+)$') end

-- What is left of the lease at `place` (ms).
local function left_of(token, place)
  if place == K then return redis.call('PTTL', K) end
  return tonumber(redis.call('ZSCORE', place, token)) - now
end

-- Notes that `own` has joined the hold of `token`: until its own lease would end, and as long as it may rely on the
-- holder's lease. Returns the time left of the holder's lease.
local function note_join(token, place, own, ttl)
  local left = left_of(token, place)
  local life = math.max(ttl, left)
  redis.call('ZADD', JOINED, text(now + life), token .. ':' .. own)
  extend(JOINED, life)
  joined = true
  return left
end

-- The token of the hold that `own` has joined, and the member of JOINED that says so.
local function joined_by(own)
  for _, member in ipairs(joined and redis.call('ZRANGE', JOINED, '0', '-1') or {}) do
    local holder, joiner = split_join(member)
    if joiner == own then return holder, member end
  end
  return nil
end

-- The tokens of the runs that have joined the hold of `token`, and when the last of them would end.
local function joiners_of(token)
  local found, last = {}, 0
  if not joined then return found, last end
  local entries = redis.call('ZRANGE', JOINED, '0', '-1', 'WITHSCORES')
  for i = 1, #entries, 2 do
    local holder, own = split_join(entries[i])
    if holder == token then
      found[#found + 1] = own
      last = math.max(last, tonumber(entries[i + 1]))
    end
  end
  return found, last
end

-- The error for a server that is not in charge and may let a script write all the same: a writable replica, and before Redis
-- 6.2.7 a master with min-replicas-to-write and no replica. Else nil, and whether only a plain write can tell if it has enough:
-- scripts cannot read that setting.
local function not_in_charge()
  local asked, may = pcall(redis.acl_check_cmd, 'INFO')
  local info = (may or not asked) and redis.pcall('INFO', 'replication')
  local old = not redis.acl_check_cmd  -- before 7.0
  if type(info) ~= 'string' then return nil, old end
  if string.find(info, 'slave_read_only:0', 1, true) then return redis.error_reply('WRITABLE replica') end
  if string.find(info, 'role:master', 1, true) and string.find(info, 'min_slaves_good_slaves:0', 1, true) then
    return redis.error_reply('NOREPLICAS none is left')
  end
  return nil, old and string.find(info, 'min_slaves_good_slaves', 1, true)
end

-- A full server refuses ZADD and HSET as a first write, and takes them after this one.
local function begin_writing() redis.call('HDEL', REQUESTS, '') end

-- An entry of HOLDERS: since(ms) fence mode min_hold(ms; 0 until the release says it) state details. State: 0 a run, 1
-- cooldown, 2 a run that has ended and stays for those who have joined, 3 a script's, 4 without any process. nil: none, or
-- damaged.
local function holder_of(token)
  local entry = redis.call('HGET', HOLDERS, token)
  if not entry then return nil end
  local since, fence, mode, min_hold, state, details =
      string.match(entry, '^(%d+) (%d+) (%w+) (%d+) ([0-4]) (.*)$')
  if not since then return nil end
  return {entry = entry, since = tonumber(since), fence = fence, mode = mode, min_hold = tonumber(min_hold),
          state = state, details = details}
end

local function write_holder(token, holder, life)
  redis.call('HSET', HOLDERS, token, text(holder.since) .. ' ' .. holder.fence .. ' ' .. holder.mode .. ' ' ..
             text(holder.min_hold) .. ' ' .. holder.state .. ' ' .. holder.details)
  if held == 'several' then extend(HOLDERS, life + after) else redis.call('PEXPIRE', HOLDERS, text(life + after)) end
end

-- An entry of WAITERS: alive_until(ms) since(ms) ttl(ms) polls(0|1) mode details. nil: none, or damaged. If the waiter was
-- told when to look, its details begin with that time (ms) until it has looked. An older klock ignores it there.
local function waiter_of(token)
  local entry = redis.call('HGET', WAITERS, token)
  if not entry then return nil end
  local alive_until, since, ttl, polls, mode, details = string.match(entry, '^(%d+) (%d+) (%d+) ([01]) (%w+) (.*)$')
  if not since then return nil end
  local due, rest = string.match(details, '^' .. DUE .. '(.*)$')
  return {entry = entry, alive = tonumber(alive_until) > now, since = tonumber(since), ttl = tonumber(ttl), polls = polls == '1',
          mode = mode, details = due and '{' .. rest or details, due = tonumber(due)}
end

-- By token: the result that the calling run has told (succeeded, failed; '': its command was not started).
local results = {}

-- A run's result is counted when the run ends, so a hold that stays for others or cools down has none left.
local function result_of(what, token, entry)
  if (what ~= '' and not ends[what]) or (entry.state or '0') ~= '0' then return '' end
  local told = results[token]
  if not told then return what == 'released' and '' or result_without_run(entry.state, entry.details) end
  return told == 'succeeded' and what ~= 'released' and what ~= '' and 'failed' or told
end

-- `entry`: that of HOLDERS or WAITERS; for the rest see write_event().
local function log(what, token, entry, facts, likely)
  local event = {what, K, id_of(token), entry.mode, entry.details, entry.fence or '', entry.state or '', facts or {},
                 result_of(what, token, entry), likely}
  if notes then notes[#notes + 1] = {now, event} else write_event(unpack(event)) end
end

-- The step that removes a hold's entry from HOLDERS logs its end, so it is logged once. A hold in cooldown ended when the
-- cooldown began. `ended`: the time (ms), if not now.
local function log_end(what, token, holder, facts, ended)
  if not holder or holder.state == '1' then return end
  facts = facts or {}
  facts[#facts + 1] = 'held'
  facts[#facts + 1] = text(math.max(math.min(ended or now, now) - holder.since, 0))
  log(what, token, holder, facts)
end

-- Logs a loss that the holder has noticed. It may be logged already: by an earlier call whose answer came too late, or as
-- expired by the next client, unless the hold never reached this server before a failover.
local function log_loss(token, fence, entry, reason)
  local holder = holder_of(token)
  if holder then
    redis.call('HDEL', HOLDERS, token)
    return log_end('lost', token, holder, {'reason', reason})
  end
  local last = redis.call('GET', FENCE)
  log('lost', token, entry, {'reason', reason}, last and last ~= fence)
end
