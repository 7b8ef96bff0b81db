-- Confirms a hold and extends its lease. It can also restore a hold that the server has forgotten.
-- Replies, where `request` is the stop request for the hold, or '':
--   {'renewed', request, left (ms)[, 'joined']}  confirmed; 'joined': the token is that of a run that has joined the hold
--   {'renewed', request, left (ms), '', end}     confirmed, but only a second call with `end` can shorten the lease
--   {'reclaimed', request, left (ms)}            the hold was missing and is restored
--   {'gone', request, '0'}                       nothing is held with the token
--   {'not_mine', request, pttl, holder}          somebody else holds the lock; for `holder` see describe() in holds.lua
local token, ttl, fence, mode, joiner = Arg.token, tonumber(Arg.ttl), Arg.fence, Arg.mode, Arg.joiner
results[token] = Arg.result
local refusal = not_in_charge()
if refusal then return refusal end
-- A shell script inside a joined run knows only that run's own token, so find the hold that the run has joined.
local ancestor = joiner == '' and joined_by(token)
if ancestor then token, joiner = ancestor, token end
local request = redis.call('HGET', REQUESTS, id_of(token)) or ''
-- A release by token is meant for the first holder only. The runs that have joined the hold go on.
if joiner ~= '' and is_release(request) then request = '' end

if ttl > 0 then
  if Arg.revoked ~= '' then begin_writing() end
  revoke_releases(joiner ~= '' and joiner or token, Arg.revoked, ttl)
end

-- A hold that a joined run restores counts as released by its holder, because the holder may have ended meanwhile.
local state_of_entry = joiner ~= '' and HoldState.left or Arg.state
local mine = {mode = mode, fence = fence, details = Arg.details}

-- Logs the loss if the holder itself tried to renew. Logs nothing if there is a stop request, as whoever
-- removed the hold has logged the end. Logs nothing in a Redlock either, where one server alone does not
-- decide that a hold is lost.
local function tell_loss(reason)
  local in_redlock = Arg.if_gone == IfGone.redlock_report or Arg.if_gone == IfGone.redlock_add
  if ttl == 0 or joiner ~= '' or Arg.whose == Whose.other or request ~= '' or in_redlock then return end
  log_loss(token, fence, mine, reason)
end

local place = place_of(token)
if place then
  local holder = holder_of(token)
  local state = holder and holder.state
  if state == HoldState.cooldown then return {'gone', request, '0'} end
  if state == HoldState.left and joiner == '' then
    -- This state normally means that the holder has released the hold. But a joined run may have restored the hold with that
    -- state, and then a holder that reclaims takes it back.
    if Arg.if_gone ~= IfGone.reclaim or ttl == 0 or Arg.whose == Whose.other or holder.fence ~= fence then
      return {'gone', request, '0'}
    end
    holder.state = Arg.state
    write_holder(token, holder, ttl)
    log_job('acquired', Arg.job, holder, '')
  end
  if ttl == 0 then return {'renewed', request, text(left_of(token, place)), ancestor and 'joined' or ''} end
  if place ~= K or joiner ~= '' then begin_writing() end
  if joiner ~= '' then
    local left = note_join(token, place, joiner, ttl)
    -- Only the holder extends the lease. After the holder has released, the joined runs extend it.
    if holder and state ~= HoldState.left then return {'renewed', request, text(left)} end
  end
  -- A process that relies on the lease expects it to last as long as its own last renewal said. So a renewal never shortens a
  -- lease, whether it comes from that process or from somebody else with the token. Only the lease of a detached hold that no
  -- run has joined can get shorter.
  local left = left_of(token, place)
  local gap = ttl - left  -- the time since the last renewal
  local relied_on = not holder or holder.state ~= HoldState.detached or #joiners_of(token) > 0
  local life = relied_on and math.max(ttl, left) or ttl
  -- A request may arrive long after its sender has given up, and must not cut a lease that a later renewal has confirmed. So
  -- the caller has to name the end that it replaces. TIME and PTTL read the clock at slightly different moments.
  if life < left and math.abs(now + left - (tonumber(Arg.end_to_shorten) or 0)) > 20 then
    return {'renewed', request, text(left), '', text(now + left)}
  end
  lease(token, place, life)
  if life < left then
    if place ~= K then settle_shared() end
    call_waiters(0, life)  -- the waiters would otherwise sleep until the old end of the lease
  end
  if not holder then
    write_holder(token, {since = now, fence = fence, mode = mode, min_hold = 0, state = state_of_entry, details = Arg.details}, life)
  elseif place == K then redis.call('PEXPIRE', HOLDERS, text(life + after))
  else extend(HOLDERS, life + after) end
  note_lease(token, life, holder and holder.state or state_of_entry)
  if request ~= '' then extend(REQUESTS, life) end  -- the request must last however long the holder takes to stop
  if joiner == '' and Arg.whose == Whose.own and gap > ttl / 2 then
    log('renewed_late', token, mine, {'late', text(gap)})
  end
  if Arg.whose == Whose.other then tell(token, 'renewed') end
  return {'renewed', request, text(life)}
end
redis.call('ZREM', READERS, token)
redis.call('ZREM', SLOTS, token)
if value == KeyValue.shared then settle_shared() end

-- Whether the hold may be added to this server of a Redlock, where the majority decides and one server may have missed or lost
-- the hold. It may be added unless this server knows of a later hold, or of this hold's release.
local function nobody_later()
  return (held == 'none' and last_fence() <= tonumber(fence)) or is_newest(token, fence)
end

-- Restore the hold if the caller asks for that. A hold with a stop request was removed on purpose, and stays
-- removed.
if ttl > 0 and request == '' and ((Arg.if_gone == IfGone.reclaim and may_restore(token, fence, mode)) or
                                  (Arg.if_gone == IfGone.redlock_add and nobody_later())) then
  mine.state = state_of_entry
  restore(token, mine, ttl)
  log_job('acquired', Arg.job, mine, '')
  if joiner ~= '' then note_join(token, place_for(mode), joiner, ttl) end
  if Arg.if_gone == IfGone.reclaim then log('reclaimed', token, mine, {'ttl', Arg.ttl}) end
  return {'reclaimed', request, text(ttl)}
end
-- The reply is 'not_mine' if a conflicting hold is stored. But if that hold is older than ours, it is a stale
-- record that a snapshot has brought back, and the reply is 'gone'.
local is_in_the_way = held == 'one' or (held == 'several' and mode == 'exclusive')
if is_in_the_way and (last_fence() >= tonumber(fence) or not is_newest(token, fence)) then
  tell_loss('somebody else holds it')
  return {'not_mine', request, redis.call('PTTL', K), describe()}
end
tell_loss('nothing is held with its token')
return {'gone', request, '0'}
