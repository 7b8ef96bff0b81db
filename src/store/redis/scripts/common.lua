-- The entries of a lock.

-- On a Cluster, the updates for the shared keys (see keys.lua), each as {Update, time (ms), arguments}.
local notes = INDEX == K and {} or nil

local function id_of(token) return string.sub(token, 1, 12) end

-- The state of the lock, as look() in holds.lua has read it:
--   kind    the type of K
--   value   the value of K, if it is a string
--   held    'none', 'one' (an exclusive holder, or another program) or 'several'
--   joined  whether nested runs have joined a hold. For each such run JOINED has 'HOLDER_TOKEN:OWN_TOKEN' and an expiry time.
local kind, value, held, joined

-- Where a hold or a grant of `token` is stored: K, READERS or SLOTS. nil: there is none.
local function place_of(token)
  if held == 'one' then return value == token and K or nil end
  if held == 'none' then return nil end
  return redis.call('ZSCORE', READERS, token) and READERS or redis.call('ZSCORE', SLOTS, token) and SLOTS or nil
end

-- The number of slots in a mode: 3 for 'slots3', and nil for the other modes.
local function cap_of(mode) return tonumber(string.match(mode, '^slots(%d+)$')) end

local function extend(key, life)
  if redis.call('PTTL', key) < life then redis.call('PEXPIRE', key, text(life)) end
end

-- Sets a missing K to KeyValue.shared, and makes K last at least `life` ms: K must outlast every lease in READERS and SLOTS.
local function keep_shared(life)
  if kind == 'none' then
    redis.call('SET', K, KeyValue.shared, 'PX', text(life))
    kind, value, held = 'string', KeyValue.shared, 'several'
  else
    extend(K, life)
  end
end

-- Makes the lease of `token` at `place` (K, READERS or SLOTS) end in `life` ms. Stores the token there if it
-- is missing.
local function lease(token, place, life)
  if place == K then
    if value == token then redis.call('PEXPIRE', K, text(life))
    else redis.call('SET', K, token, 'PX', text(life)) end
    kind, value, held = 'string', token, 'one'
  else
    redis.call('ZADD', place, text(now + life), token)
    extend(place, life)
    keep_shared(life)
  end
end

local function place_for(mode) return mode == 'exclusive' and K or mode == 'shared' and READERS or SLOTS end

-- Makes K expire with the last lease in READERS and SLOTS, or deletes K if all those leases have ended.
local function settle_shared()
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
  settle_shared()
end

local function split_join(member) return string.match(member, '^(%w+):(%w+)$') end

-- What is left of the lease at `place` (ms).
local function left_of(token, place)
  if place == K then return redis.call('PTTL', K) end
  return tonumber(redis.call('ZSCORE', place, token)) - now
end

-- Records that the run `own` has joined the hold of `token`. The record lasts for the run's `ttl`, or for the rest of the
-- holder's lease if that is longer, because the run may rely on that lease. Returns the time left of the holder's lease (ms).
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

-- The tokens of the runs that have joined the hold of `token`, and the latest time (ms) at which one of their
-- records in JOINED expires (0: there is no such run).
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

-- Returns an error reply if INFO shows that this server must not give locks, although it may let a script
-- write. Such a server is a writable replica, or (before Redis 6.2.7) a master with min-replicas-to-write and
-- no replica. Otherwise returns nil, and whether the client must send a probe (a plain write) to learn if the
-- server has enough replicas: scripts cannot read min-replicas-to-write.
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

-- A server that is out of memory refuses ZADD and HSET as a script's first write, but accepts them after this harmless HDEL.
local function begin_writing() redis.call('HDEL', REQUESTS, '') end

-- A client that gives a lock back may ask for it again with the same token. So: (1) a release stalls in a proxy; (2) the client
-- takes the lock over a new connection; (3) the release arrives, and would end the new hold. Therefore a release carries the time
-- at which it was sent, by the client's clock, and a client with an unanswered release revokes all releases up to that time.
local function revoked_field(token) return 'revoked ' .. id_of(token) end

local function revoked_up_to(token) return tonumber(redis.call('HGET', REQUESTS, revoked_field(token)) or '') end

-- Stores the time `up_to` ('': none), and keeps the stored time for at least `life` ms.
local function revoke_releases(token, up_to, life)
  local stored = revoked_up_to(token)
  if up_to ~= '' and tonumber(up_to) > (stored or 0) then redis.call('HSET', REQUESTS, revoked_field(token), up_to) end
  if stored or up_to ~= '' then extend(REQUESTS, life) end
end

-- Parses the entry of `token` in HOLDERS. Returns nil if the entry is missing or damaged. Its format is
--   since(ms) fence mode min_hold(ms) state details
-- where min_hold is 0 until the release sets it, and state is a HoldState.
local HOLD_ENTRY = '^(%d+) (%d+) (%w+) (%d+) ([' .. HoldState.all .. ']) (.*)$'
local function holder_of(token)
  local entry = redis.call('HGET', HOLDERS, token)
  if not entry then return nil end
  local since, fence, mode, min_hold, state, details = string.match(entry, HOLD_ENTRY)
  if not since then return nil end
  return {entry = entry, since = tonumber(since), fence = fence, mode = mode, min_hold = tonumber(min_hold),
          state = state, details = details}
end

local function write_holder(token, holder, life)
  redis.call('HSET', HOLDERS, token, text(holder.since) .. ' ' .. holder.fence .. ' ' .. holder.mode .. ' ' ..
             text(holder.min_hold) .. ' ' .. holder.state .. ' ' .. holder.details)
  if held == 'several' then extend(HOLDERS, life + after) else redis.call('PEXPIRE', HOLDERS, text(life + after)) end
end

-- Parses the entry of `token` in WAITERS. Returns nil if the entry is missing or damaged. Its format is
--   alive_until(ms) since(ms) ttl(ms) polls mode details
-- The Flag `polls` says that the waiter does not listen on its channel. If the waiter was told when to poll next, its
-- details begin with that time ("due", ms) until it has polled.
local WAIT_ENTRY = '^(%d+) (%d+) (%d+) ([' .. Flag.all .. ']) (%w+) (.*)$'
local function waiter_of(token)
  local entry = redis.call('HGET', WAITERS, token)
  if not entry then return nil end
  local alive_until, since, ttl, polls, mode, details = string.match(entry, WAIT_ENTRY)
  if not since then return nil end
  local due, rest = string.match(details, '^' .. DUE .. '(.*)$')
  return {entry = entry, alive = tonumber(alive_until) > now, since = tonumber(since), ttl = tonumber(ttl),
          polls = polls == Flag.yes, mode = mode, details = due and '{' .. rest or details, due = tonumber(due)}
end

-- Maps the caller's token to the result that its run has reported: 'succeeded', 'failed', or '' if its
-- command was not started.
local results = {}

-- The result that the statistics count with the event `what`, or '' for none. A run's result is counted when the run ends, so
-- nothing more is counted for a hold that stays for joined runs or is in cooldown.
local function result_of(what, token, entry)
  if (what ~= '' and not ends[what]) or (entry.state or HoldState.run) ~= HoldState.run then return '' end
  local told = results[token]
  if not told then return what == 'released' and '' or result_without_run(entry.state, entry.details) end
  return told == 'succeeded' and what ~= 'released' and what ~= '' and 'failed' or told
end

-- Maps the caller's token to its `job` for write_job(). `untidy` is what that function has returned.
local jobs, untidy = {}, nil

local function log_job(what, job, entry, result)
  if (job or '') == '' or not (what == 'acquired' or what == '' or ends[what]) then return end
  local held = what ~= 'acquired' and entry.since and text(math.max(now - entry.since, 0)) or ''
  local line = {job, now, what == '' and 'released' or what, held, result}
  if notes then notes[#notes + 1] = {Update.job, now, line} else untidy = write_job(unpack(line)) end
end

local is_logging = true  -- release.lua may turn it off
-- The events that are only counted or only logged: the word for write_event(), by the event's name.
local scopes = {}

-- Logs an event. `entry` is a parsed entry of HOLDERS or WAITERS. For the other parameters see write_event() in log.lua.
local function log(what, token, entry, facts, likely)
  if not is_logging then return end
  local result = result_of(what, token, entry)
  local event = {(scopes[what] or '') .. what, K, id_of(token), entry.mode, entry.details, entry.fence or '', entry.state or '', facts or {},
                 result, likely}
  if notes then notes[#notes + 1] = {Update.event, now, event} else write_event(unpack(event)) end
  log_job(what, jobs[token], entry, result)
end

-- Logs the end of a hold. Only the script that removes the hold's entry from HOLDERS, or starts its cooldown,
-- calls this, so the end is logged once. Does nothing for a hold that is in cooldown already. `ended` is the
-- time of the end (ms); nil means now.
local function log_end(what, token, holder, facts, ended)
  if not holder or holder.state == HoldState.cooldown then return end
  facts = facts or {}
  facts[#facts + 1] = 'held'
  facts[#facts + 1] = text(math.max(math.min(ended or now, now) - holder.since, 0))
  log(what, token, holder, facts)
end

-- Logs a loss that the holder has noticed. If the hold's entry is gone, its end may be in the log already: from an earlier call
-- whose answer came too late, or as 'expired' from the next client. But the end is missing if the hold never reached this
-- server before a failover, so write_event() logs the loss only if the log has no end of this hold.
local function log_loss(token, fence, entry, reason)
  local holder = holder_of(token)
  if holder then
    redis.call('HDEL', HOLDERS, token)
    return log_end('lost', token, holder, {'reason', reason})
  end
  local last = redis.call('GET', FENCE)
  log('lost', token, entry, {'reason', reason}, last and last ~= fence)
end
