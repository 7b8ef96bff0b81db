-- Ends a hold, a grant, a place in the queue, or our part in a hold that we have joined. The first write is always a command
-- that a server out of memory accepts; after that write the server accepts the others too.
-- Replies, where `request` is the stop request for the hold, if there is one:
--   {'done'[, request]}      released
--   {'done', request or '', 'reclaimed'}  released, after the hold was restored
--   {'done', request or '', '', untidy}   released; see write_job() in base.lua
--   {'gone'[, request]}      the token holds nothing that it could release
--   {'not_mine'[, request]}  somebody else holds the lock exclusively
--   {..., '', 'unlogged'}    as the last two, but without a trace of the hold; only the caller knows whether that is a loss
--   {'asked'}                the hold is that of another process's run, which was asked to stop its command and release
local token, mark, whose = Arg.token, Arg.mark, Arg.whose
results[token], jobs[token] = Arg.result, Arg.job

-- Another process may have another clock, and never asks for the lock again.
local revoked = revoked_up_to(token)
if revoked and whose ~= Whose.other then
  if tonumber(Arg.sent_at) <= revoked then return {'gone'} end
  redis.call('HDEL', REQUESTS, revoked_field(token))
end

local ancestor, member = joined_by(token)
if ancestor then
  -- No other process can release a joined run's part in a hold: that part ends with the run's command.
  if whose == Whose.other then return {'gone'} end
  redis.call('ZREM', JOINED, member)
  token = ancestor
end
local place, holder = place_of(token), holder_of(token)
-- The server may have forgotten the hold since its last renewal. We restore it, so that it ends like any other hold, with its
-- mark and cooldown.
local reclaims = not ancestor and (Arg.if_gone == IfGone.reclaim or Arg.if_gone == IfGone.redlock_add) and Arg.event ~= 'lost'
local restores = reclaims and not (place and holder) and may_restore(token, Arg.fence, Arg.mode)
local function done(request)
  if restores then return {'done', request or '', 'reclaimed'} end
  return untidy and {'done', request or '', '', untidy} or {'done', request}
end
if restores then
  if whose == Whose.joined then return done() end  -- the holder that we joined restores the hold
  holder = {fence = Arg.fence, mode = Arg.mode, state = Arg.state, details = Arg.details}
  restore(token, holder, TURN)
  log_job('acquired', Arg.job_start, holder, '')
  if Arg.if_gone == IfGone.reclaim then log('reclaimed', token, holder) end
  place = place_of(token)
end
local request = redis.call('HGET', REQUESTS, id_of(token)) or nil
-- Turn logging off if the caller wants nothing logged, unless the start of the hold is logged already (the
-- entry has a fence): its end must then be logged too.
if Arg.event == '' and not (holder and holder.fence ~= '0') then is_logging = false end
-- The --min-hold of a nested run is ignored.
if holder and not ancestor then holder.min_hold = tonumber(Arg.min_hold) end

local function set_mark()
  if mark ~= '' and place and holder then redis.call('SET', ONCE, mark, 'PX', Arg.mark_life) end
end

-- When we release another process's hold, tell_released() informs that process by a stop request.
local left = whose == Whose.other and place and left_of(token, place) or 0
local function tell_released() put_request(token, '{"released":true,"id":"' .. id_of(token) .. '"}', left) end

-- The holder has already released this hold, which stays only for the runs that have joined it.
if whose == Whose.other and holder and holder.state == HoldState.left then return {'gone'} end
-- Another process's run must stop its command before the lock is released, so we only ask it to release.
if whose == Whose.other and place and holder and holder.state == HoldState.run then
  tell_released()
  return {'asked'}
end

local is_forced = request and not is_release(request)

-- Logs the end of the hold or, if there is no hold, the end of the wait.
local function log_it(waiter)
  if Arg.is_quiet == Flag.yes and not is_forced then
    scopes.released = 'count '
  elseif Arg.is_item == Flag.yes and holder and not ancestor then
    scopes.acquired = 'log '
    log('acquired', token, holder, {'waited', '0', 'at', text(holder.since)})
  end
  if not holder then
    if waiter then log(Arg.event, token, waiter, {'waited', text(now - waiter.since), 'reason', Arg.reason}) end
  elseif Arg.event == 'lost' then
    log_end('lost', token, holder, {'reason', Arg.reason})
  elseif is_forced then
    log_end('forced', token, holder, {'request', request})
  else
    log_end('released', token, holder, {'reason', ancestor and 'the last run that had joined it ended' or Arg.reason})
  end
end

local joiners, last = joiners_of(token)
if ancestor and not (holder and holder.state == HoldState.left and #joiners == 0) then
  set_mark()
  return {place and 'done' or 'gone', request}
end
if place and holder and #joiners > 0 then
  -- The hold stays for the runs that have joined it. They renew it from now on, and the last of them ends it.
  begin_writing()
  if results[token] == 'succeeded' and (is_forced or Arg.event == 'lost') then results[token] = 'failed' end
  if holder.state == HoldState.run then log('', token, holder) end
  holder.state = HoldState.left
  lease(token, place, last - now)
  write_holder(token, holder, last - now)
  note_lease(token, last - now, HoldState.left)
  set_mark()
  if whose == Whose.other then tell_released() end
  return done(request)
end
if not place and (holder or Arg.event == 'lost') then
  log_loss(token, Arg.fence, {mode = Arg.mode, fence = Arg.fence, details = Arg.details}, Arg.reason)
end
local function without_hold(word) return (holder or request) and {word, request} or {word, '', 'unlogged'} end
local waiter = (not place or not holder) and waiter_of(token)
local was_first = held == 'one' and not place and redis.call('ZRANGE', QUEUE, '0', '0')[1] == token
if not place or not holder then leave_queue(token) end
if held == 'one' and not place then
  if not holder then log_it(waiter) end
  -- If the holder is another program, its release sends no message, and only the first waiter polls often. We were the first
  -- waiter, so the next one must take over the polling.
  if was_first and not (value and holder_of(value)) then call_waiters(0, 0) end
  forget_in_index()
  return without_hold('not_mine')
end

if place then
  if holder and holder.state == HoldState.cooldown then return done() end
  redis.call('HDEL', REQUESTS, id_of(token))
  -- Start the cooldown if some of --min-hold is left, unless the hold was asked to stop.
  if not request and holder and holder.since + holder.min_hold > now then
    local rest = holder.since + holder.min_hold - now
    log_it()
    holder.state = HoldState.cooldown
    lease(token, place, rest)
    if place ~= K then settle_shared() end
    write_holder(token, holder, rest)
    note_in_index(rest)
    set_mark()
    call_waiters(0, rest)
    return done()
  end
end

evict(token)
set_mark()
if place or (waiter and not holder) then log_it(waiter) end
-- If the caller reclaims or is a Redlock, raise the stored fence. A renewal of ours that is still on its way
-- can then neither restore the hold nor add it to this server.
local last = last_fence()
local in_redlock = Arg.if_gone == IfGone.redlock_report or Arg.if_gone == IfGone.redlock_add
if in_redlock or (Arg.if_gone == IfGone.reclaim and holder) then
  local fence = math.max(last, tonumber(holder and holder.fence or 0), tonumber(Arg.fence))
  redis.call('SET', FENCE, text(fence + 1), 'PX', Keep.fence_ms)
end
if whose == Whose.other and place then tell_released() end
hand_over()
forget_in_index()
return place and done(request) or without_hold('gone')
