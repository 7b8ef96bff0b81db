-- Tries to take the lock, claims a grant, or joins the queue. A waiter also calls this script for each poll.
-- Replies:
--   {'held', fence[, 'restarted']}                we hold the lock; 'restarted': see Lease::fence_restarted
--   {'joined', fence, left (ms), token, mode}     we have joined an ancestor's hold, which these values describe
--   {'completed', mark, left (ms)}              the mark of --once exists
--   {'paused', mark}                            the lock is paused
--   {'upgrade', mode}                             we ask for more than an ancestor's hold, which has this mode
--   {'slots', count}                              the holders use --slots `count`, and we use another number
--   {'forgotten'}                                 the server has lost our place, and a holder may yet reclaim; nothing was done
--   {'probe'}                                     this server needs a probe before the script; nothing was done
--   {'busy', number, ahead, wait, holder, full, answer_due}
--       number      our number in the queue
--       ahead       how many waiters are ahead of us
--       wait        the time (ms) after which the lock may become free without a message
--       holder      see describe() in holds.lua
--       full        'full' if the queue is full, else ''
--       answer_due  the time (ms) left for a waiter in our way to show that it is not frozen (0: no waiter was asked)
local token, ttl, how, number = Arg.token, tonumber(Arg.ttl), Arg.how, tonumber(Arg.number)
local mode, life, details = Arg.mode, tonumber(Arg.waiter_life), Arg.details
results[token], jobs[token] = '', Arg.job
if Arg.is_item == Flag.yes then scopes.acquired = 'count ' end
local refusal, needs_probe = not_in_charge()
if refusal then return refusal end
if how == How.unprobed then
  if needs_probe then return {'probe'} end
  how = How.no_wait
end

-- Call this once we have something that a late release could end. As a first write, it would fail on a server out of memory.
local function revoke_ours()
  if Arg.revoked ~= '' then revoke_releases(token, Arg.revoked, life) end
end

-- Removes the entries of other holders whose lease has ended unnoticed, and logs each as expired.
local function drop_entries()
  local entries, ended = redis.pcall('HGETALL', HOLDERS), now + redis.call('PTTL', HOLDERS) - after
  for i = 1, #entries, 2 do
    local other, holder = entries[i], holder_of(entries[i])
    if other ~= token and not place_of(other) then
      redis.call('HDEL', HOLDERS, other)
      log_end('expired', other, holder, nil, ended)
    end
  end
end

-- Whether this user may PUBLISH. If not, our release wakes nobody, and waiters must know that they have to
-- poll.
local function may_publish()
  if not redis.acl_check_cmd then return type(redis.pcall('PUBLISH', channel_of(token), '')) == 'number' end
  local asked, answer = pcall(redis.acl_check_cmd, 'PUBLISH', channel_of(token), '')
  return asked and answer
end

-- Makes us a holder, and returns the reply 'held'. `place` is the key that had our token before this script
-- ran, or nil if the caller has just stored the token. This function uses every command that a release needs,
-- so that a missing right shows before the job runs.
local function hold(place)
  local waiter = waiter_of(token)
  local waited = waiter and now - waiter.since or 0
  leave_queue(token)
  local holder = place and holder_of(token)
  local is_new = not holder
  -- A request that arrives late must not shorten a lease that has been extended since.
  local lasts = holder and math.max(ttl, left_of(token, place)) or ttl
  if place then lease(token, place, lasts) end
  local fence = holder and holder.fence
  local last, restarted
  if not holder or fence == '0' then
    last, restarted = last_fence()
    fence = text(math.max(last + 1, now_us))
  end
  if not holder then
    if not may_publish() then details = string.gsub(details, '^{', '{"mute":true,') end
    holder = {since = now, fence = how == How.vote and '0' or fence, mode = mode, min_hold = 0,
              state = Arg.state, details = details}
    if held == 'several' then
      redis.call('DEL', FENCE)
      redis.call('ZREVRANGE', READERS, '0', '0')
      redis.call('ZRANGEBYSCORE', READERS, '0', '0')
      redis.call('ZSCORE', READERS, token)
      if redis.call('ZCARD', READERS) + redis.call('ZCARD', SLOTS) == 1 then drop_entries() end
    else
      drop_entries()
      redis.call('DEL', HOLDERS)
    end
    if how ~= How.vote then redis.call('SET', FENCE, fence, 'PX', Keep.fence_ms) end
    -- The answer is not needed: this call only tests the right to HGET.
    redis.call('HGET', HOLDERS, token)
  end
  write_holder(token, holder, lasts)
  revoke_ours()
  note_in_index(ttl)
  if is_new and how ~= How.vote then log('acquired', token, holder, {'waited', text(waited), 'ttl', Arg.ttl}) end
  return {'held', fence, restarted and 'restarted'}
end

local function others_hold()
  for _, set in ipairs({READERS, SLOTS}) do
    local entries = redis.call('ZRANGE', set, '0', '-1', 'WITHSCORES')
    for i = 1, #entries, 2 do
      if entries[i] ~= token and tonumber(entries[i + 1]) > now then return true end
    end
  end
  return false
end

-- Takes the lock, which is now available to us. If the server refuses a step (a key of another type, a forbidden command),
-- nothing may stay held, and an immediate retry must not find a hold. The forbidden command may be DEL, ZREM
-- or ZREVRANGE, so the undo can do without them: it makes our hold expire at once. For a new hold the first
-- write is a command that a server out of memory refuses.
local function hold_or_undo(place)
  local set = place_for(mode)
  local done, answer = pcall(function()
    if not place then lease(token, set, ttl) end
    return hold(place)
  end)
  if done then return answer end
  if value == token then
    redis.pcall('SET', K, token, 'PX', '1')
    redis.pcall('DEL', HOLDERS)
  elseif set ~= K then
    redis.pcall('HDEL', HOLDERS, token)
    if not pcall(take_out, token, set) then
      redis.pcall('ZADD', set, 'XX', '0', token)
      for _, key in ipairs(others_hold() and {} or {set, K}) do redis.pcall('PEXPIRE', key, '1') end
    end
  end
  local words = type(answer) == 'table' and answer.err or tostring(answer)
  return redis.error_reply(string.match(words, '^@?user_script: ?%d+: %-?(.*)$') or words)
end

local function is_connected(other)
  local waiter = waiter_of(other)
  return waiter and waiter.alive and (waiter.polls or listens(other))
end

-- Whether the queue has no room for us: we are not in it yet, and at least `most` others are (nil: no limit).
-- Waiters that are dead or disconnected do not count. Nor do those that have not answered an earlier newcomer, as when their
-- host has died and has left the connection open.
local function is_full(most)
  if not most or redis.call('ZSCORE', QUEUE, token) then return false end
  if redis.call('ZCARD', QUEUE) < most then return false end
  local waiting = 0
  for _, other in ipairs(redis.call('ZRANGE', QUEUE, '0', '-1')) do
    if waiting >= most then break end
    local waiter = is_connected(other) and waiter_of(other)
    if waiter and not is_silent(waiter) then
      waiting = waiting + 1
      if waiting <= CALLED then ask_for_sign(other, waiter) end
    end
  end
  return waiting >= most
end

-- Removes the entry of our own earlier hold, whose lease ended before the answer reached us. A later grant must not revive that
-- hold or its fence.
local function forget_our_hold()
  local ended = holder_of(token)
  if ended then
    redis.call('HDEL', HOLDERS, token)
    log_end('expired', token, ended, nil, ended.since + ttl)
  end
end

local function enqueue()
  local score = redis.call('ZSCORE', QUEUE, token)
  if not score then
    local last = redis.call('ZRANGE', QUEUE, '-1', '-1', 'WITHSCORES')[2]
    score = number > 0 and text(number) or text(math.max((tonumber(last) or 0) + 1, now_us))
    redis.call('ZADD', QUEUE, score, token)
  end
  local before = waiter_of(token)
  redis.call('HSET', WAITERS, token, text(now + life) .. ' ' .. text(before and before.since or now) .. ' ' ..
             text(ttl) .. ' ' .. Arg.polls .. ' ' .. mode .. ' ' .. details)
  extend(QUEUE, life)
  extend(WAITERS, life)
  revoke_ours()
  note_in_index(life)
  if not before then
    forget_our_hold()
    log('waiting', token, {mode = mode, details = details})
  end
  return text(tonumber(score))
end

-- Logs the event `what` for a claim that ends without the lock, and leaves the queue.
local function log_no_lock(what, reason)
  if Arg.is_item == Flag.yes then return end
  local waiter = waiter_of(token)
  log(what, token, {mode = mode, details = details}, {'waited', text(waiter and now - waiter.since or 0), reason and 'reason', reason})
  leave_queue(token)
end

-- The number of waiters ahead of us, not counting dead or disconnected waiters at the front of the queue.
-- Removes those dead waiters from the queue.
local function ahead_of_us()
  local at = 0
  while true do
    local other = redis.call('ZRANGE', QUEUE, text(at), text(at))[1]
    if not other or other == token then break end
    local waiter = waiter_of(other)
    if not waiter or not waiter.alive then
      drop_waiter(other, waiter)
    elseif waiter.polls or listens(other) then
      break
    else
      at = at + 1
    end
  end
  return (redis.call('ZRANK', QUEUE, token) or at) - at
end

-- Whether we may join the hold with the token `ancestor`. A hold in cooldown cannot be joined. After its holder has released
-- it, a hold can be joined only from within a run that has already joined it.
local function covers(ancestor, holder)
  if not holder or holder.state == HoldState.cooldown then return false end
  if holder.state ~= HoldState.left then return true end
  for _, joiner in ipairs(joiners_of(ancestor)) do
    for _, other in ipairs(Arg.ancestors) do
      if other == joiner then return true end
    end
  end
  return false
end

-- Makes the exclusive hold of `ancestor` a shared one, if it lasts only for one joined run. Returns the hold's place.
local function downgrade(ancestor, holder)
  if holder.state ~= HoldState.left or #joiners_of(ancestor) ~= 1 or redis.call('HGET', REQUESTS, id_of(ancestor)) then
    return K
  end
  local left = math.max(left_of(ancestor, K), 1)
  kind, holder.mode = 'none', 'shared'  -- so that lease() replaces the token in K with KeyValue.shared
  lease(ancestor, READERS, left)
  write_holder(ancestor, holder, left)
  return READERS
end

-- Tries to join an ancestor's hold, and returns the script's reply, or nil if there is no such hold. A claim that asks for more
-- than the ancestor holds is refused. A reader under a non-exclusive hold gets a hold of its own instead, and skips the queue,
-- whose waiters may be waiting for our ancestor. Every other claim is recorded in JOINED, so that the hold lasts while that run
-- does.
local function join()
  for _, ancestor in ipairs(Arg.ancestors) do
    local place = place_of(ancestor)
    local holder = place and holder_of(ancestor)
    if covers(ancestor, holder) then
      if place == K and Arg.downgrades == Flag.yes then place = downgrade(ancestor, holder) end
      if place ~= K and mode == 'shared' then return hold_or_undo(nil) end
      if place ~= K and (mode == 'exclusive' or place == READERS) then return {'upgrade', holder.mode} end
      if place == SLOTS and holder.mode ~= mode then return {'slots', cap_of(holder.mode)} end
      local left = note_join(ancestor, place, token, ttl)
      revoke_ours()
      return {'joined', holder.fence, text(left), ancestor, holder.mode}
    end
  end
  return nil
end

local place = place_of(token)
if ONCE ~= K and not (place and holder_of(token)) then
  local mark = redis.call('GET', ONCE)
  if mark then
    log_no_lock('skipped')
    return {'completed', mark, redis.call('PTTL', ONCE)}
  end
end
local covered = not place and join()
if covered then return covered end
local is_new_work = Arg.ignores_pause == Flag.no and not (place and holder_of(token))
local pause = is_new_work and redis.pcall('GET', PAUSE)
if type(pause) == 'string' and pause ~= '' then
  if how ~= How.vote then log_no_lock('timed_out', 'it is paused') end
  return {'paused', pause}
end
refusal = is_new_work and refusal_for_eviction()
if refusal then return refusal end
if place then return hold_or_undo(place) end
if held == 'several' and mode == 'shared' and Arg.passes_queue == Flag.yes then return hold_or_undo(nil) end
-- A fence shows that the holder has been back. One slot holder that is back does not show that all are.
if Arg.was_queued == Flag.yes and held ~= 'one' and not waiter_of(token) and
   (cap_of(mode) or redis.call('EXISTS', FENCE) == 0) then
  return {'forgotten'}
end
local theirs = other_slots(mode)
if theirs then return {'slots', theirs} end
local our_turn, look_in
if held ~= 'one' then our_turn, look_in = hand_over(token, mode, number > 0 and number or nil) end
if our_turn then
  local answer = hold_or_undo(nil)
  -- We took the lock from the queue without a grant, so the waiters behind us have no grant either. They may be able to share
  -- the lock with us.
  if number > 0 and held == 'several' and not answer.err then hand_over() end
  return answer
end

local ahead = 0
local full = how == How.enqueue and is_full(tonumber(Arg.max_waiters))
if how == How.enqueue and not full then
  number = enqueue()
  ahead = ahead_of_us()
else
  if full or how == How.no_wait then log_no_lock('timed_out') end
  if how == How.no_wait then
    -- We have left the queue, so readers that waited behind us may now get the lock.
    if held == 'several' then hand_over() end
  end
  number = text(number)
  ahead = redis.call('ZCARD', QUEUE)
end
return {'busy', number, ahead, wait_for(mode), describe(), full and 'full' or '', look_in or 0}
