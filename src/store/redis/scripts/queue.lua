-- The queue of waiters, and the hand-over of the lock to them.
local function leave_queue(token)
  redis.call('ZREM', QUEUE, token)
  redis.call('HDEL', WAITERS, token)
end

-- Removes a waiter whose entry has expired or is missing. For an expired entry, logs that the waiter gave up.
local function drop_waiter(token, waiter)
  leave_queue(token)
  if waiter then
    log('gave_up', token, waiter, {'waited', text(now - waiter.since), 'reason', 'the store has not heard from it in time'})
  end
end

local function note_in_index(life)
  if notes then notes[#notes + 1] = {Update.index, now, {K, life}} else write_index(K, life) end
end

-- Updates the index and the open hold (open.lua). Call it after a hold's lease or the state of its entry has changed.
local function note_lease(token, life, state)
  note_in_index(life)
  local id = id_of(token)
  if notes then notes[#notes + 1] = {Update.lease, now, {K, life, id, state}} else write_lease(K, id, life, state) end
end

-- Removes the lock from the index if nobody holds it or waits for it. On a Cluster the removal could arrive after the next
-- holder's update, so there the entry is left to expire by its score.
local function forget_in_index()
  if INDEX and not notes and redis.pcall('EXISTS', K, QUEUE) == 0 then redis.pcall('ZREM', INDEX, K) end
end

-- Returns the --slots number of the present slot holders if `mode` asks for a different number, else nil.
local function other_slots(mode)
  local cap = held == 'several' and cap_of(mode)
  local other = cap and redis.call('ZRANGE', SLOTS, '0', '0')[1]
  local entry = other and (holder_of(other) or waiter_of(other))
  local theirs = entry and cap_of(entry.mode)
  return theirs ~= cap and theirs or nil
end

-- Whether a claim of this mode is compatible with the holders.
local function admits(mode)
  if held ~= 'several' then return held == 'none' end
  if mode == 'exclusive' then return false end
  local cap = cap_of(mode)
  return not cap or (redis.call('ZCARD', SLOTS) < cap and not other_slots(mode))
end

-- The time (ms) after which the lock may become free for this mode without a message, because a lease expires. A reader also
-- watches the first slot to expire, since it may be queued behind a waiter for a slot.
local function wait_for(mode)
  if held == 'several' and mode ~= 'exclusive' then
    local first = redis.call('ZRANGE', SLOTS, '0', '0', 'WITHSCORES')[2]
    if first then return math.max(tonumber(first) - now, 0) end
  end
  return redis.call('PTTL', K)
end

-- Returns the length (ms) of the waiter's turn, which is how long its grant lasts; 0 or less if the turn is
-- over. If the lock was already free (`lay_free`), the turn counts from the time when the waiter's poll was
-- due. So the turns of frozen waiters overlap instead of adding up.
local function turn_of(waiter, lay_free)
  local late = lay_free and waiter.due and math.max(now - waiter.due, 0) or 0
  return math.min(TURN - late, waiter.polls and TURN or waiter.ttl)
end

-- Grants the lock to a waiter for `life` ms. Returns false, and grants nothing, if the waiter neither polls
-- nor listens. If `life` is 0 or less, the waiter gets no grant and leaves the queue, but still gets the
-- message, so that it asks for the lock as soon as it runs again.
local function grant(token, waiter, life)
  if not waiter.polls and not tell(token, 'grant') then return false end
  if life > 0 then lease(token, place_for(waiter.mode), life) end
  redis.call('ZREM', QUEUE, token)
  return true
end

-- How long (ms) a waiter has to show that it is not frozen. A waiter whose mode conflicts with the holders gets no grant, so no
-- unclaimed grant can reveal that it is frozen. If it blocks waiters that could share the lock, it is told to poll, and they
-- pass it unless it polls within this time. A waiter that cannot listen gets no message, and so has twice as long.
local function time_to_answer(waiter) return waiter.polls and 2 * TURN or TURN end

local function is_silent(waiter) return waiter.due and now >= waiter.due + time_to_answer(waiter) end

-- Tells the waiter to poll at once, as a sign of life. Returns the time (ms) that it has left to do so before
-- it counts as frozen.
local function ask_for_sign(token, waiter)
  call_waiter(token, 0)
  return math.min((waiter.due or now) - now, 0) + time_to_answer(waiter)
end

-- Whether `waiter` has no overdue poll, and has last polled within three TURNs and after the waiter `me`
-- joined the queue. Such a waiter is not asked for another sign of life, or the two would wake each other
-- every second.
local function has_answered(waiter, me)
  local mine = waiter_of(me)
  if not mine or (waiter.due and waiter.due <= now) then return false end
  local life = math.max(30000, waiter.ttl) + waiter.ttl + 1000  -- waiter_life() of script_session.cpp
  local looked = tonumber(string.match(waiter.entry, '^%d+')) - life
  return looked >= math.max(mine.since, now - 3 * TURN)
end

-- If waiters behind position `at` could share the lock now, asks the waiter at `at` for a sign of life, and
-- tells those waiters to poll when its answer is due. Looks at the next CALLED waiters only.
local function ask_for_those_behind(at, token, waiter)
  local wait
  for _, other in ipairs(redis.call('ZRANGE', QUEUE, text(at + 1), text(at + CALLED))) do
    local behind = waiter_of(other)
    if behind and admits(behind.mode) then
      wait = wait or ask_for_sign(token, waiter)
      call_waiter(other, wait)
    end
  end
end

-- Grants the lock to the next waiters that are compatible and still connected. A grant lasts just long enough for a running
-- waiter to claim it, so nobody jumps the queue and a frozen waiter causes little delay. A waiter without a connection keeps
-- its place, as it may be reconnecting.
-- `me` is the caller's token if the caller wants the lock itself. Its place is before the first waiter whose number is above
-- `my_number`. Returns true if `me` may take the lock. If it may not, and a waiter in its way was asked for a sign of life,
-- the second result is when `me` should poll again (ms from now).
local function hand_over(me, my_mode, my_number)
  local at, granted, called = 0, nil, false
  while true do
    local entry = redis.call('ZRANGE', QUEUE, text(at), text(at), 'WITHSCORES')
    local token = entry[1]
    if not token or token == me or (my_number and tonumber(entry[2]) > my_number) then
      return me and admits(my_mode)
    end
    local waiter = waiter_of(token)
    if not waiter or not waiter.alive then
      drop_waiter(token, waiter)
    elseif not admits(waiter.mode) then
      if not is_silent(waiter) and (waiter.polls or listens(token)) then
        -- Give the remaining waiters a new time to poll. They need one if waiters ahead of them got a grant
        -- and may be frozen, or if the hold with the longest lease may have ended.
        local news = granted or (not me and wait_for(waiter.mode))
        if news then call_waiters(at, news) end
        -- A waiter whose --slots differs from that of the holders must get its error at once.
        if other_slots(waiter.mode) then call_waiter(token, 0) end
        if not me then ask_for_those_behind(at, token, waiter)
        elseif admits(my_mode) and not has_answered(waiter, me) then return false, ask_for_sign(token, waiter) end
        return false
      end
      at = at + 1
    elseif waiter.polls or listens(token) then
      local life = turn_of(waiter, me)
      local alone = life > 0 and waiter.mode == 'exclusive'
      -- Publish the grant after the messages to the later waiters: the server sends first what was published
      -- last.
      if alone and not called then call_waiters(at + 1, life) end
      called = called or alone
      if not grant(token, waiter, life) then at = at + 1
      elseif alone then return false
      elseif life > 0 then granted = math.min(granted or life, life) end
    else
      at = at + 1
    end
  end
end
