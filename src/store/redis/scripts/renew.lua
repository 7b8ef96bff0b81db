-- ARGV: token, ttl(ms; 0: confirm only), fence, reclaim(0|1; 2: one of several servers; 3: likewise, and add it), mode,
-- details, the token of a run that has joined this hold ('': it is our own), state of the holder's entry, own|other (other:
-- of a process that does not know yet), the run's result if the hold is lost.
-- {'renewed'|'reclaimed'|'gone', request, left(ms), 'joined'|''} or {'not_mine',
-- request, pttl, holder}; request is '' if there is none; joined: the hold was confirmed by the token of a run that has
-- joined it.
local token, ttl, fence, mode, joiner = ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[5], ARGV[7]
results[token] = ARGV[10]
local refusal = not_in_charge()
if refusal then return refusal end
-- The script of a joined run asks with that run's own token only.
local ancestor = joiner == '' and joined_by(token)
if ancestor then token, joiner = ancestor, token end
local request = redis.call('HGET', REQUESTS, id_of(token)) or ''
-- A release concerns whoever took the hold; those who have joined it go on.
if joiner ~= '' and string.find(request, '"released":true', 1, true) then request = '' end

-- If a joined run restores the hold, it is marked as left: its holder may have ended meanwhile.
local state_of_entry = joiner ~= '' and '2' or ARGV[8]
local mine = {mode = mode, fence = fence, details = ARGV[6]}

-- A removal was already logged by the remover.
local function tell_loss(reason)
  if ttl == 0 or joiner ~= '' or ARGV[9] == 'other' or request ~= '' or ARGV[4] > '1' then return end
  log_loss(token, fence, mine, reason)
end

local place = place_of(token)
if place then
  local holder = holder_of(token)
  local state = holder and holder.state
  if state == '1' then return {'gone', request, '0'} end
  if state == '2' and joiner == '' then
    -- Its holder has released it, or wants to restore it after a joined run has done so.
    if ARGV[4] ~= '1' or ttl == 0 or ARGV[9] == 'other' or holder.fence ~= fence then return {'gone', request, '0'} end
    holder.state = ARGV[8]
    write_holder(token, holder, ttl)
  end
  if ttl == 0 then return {'renewed', request, text(left_of(token, place)), ancestor and 'joined' or ''} end
  if place ~= K or joiner ~= '' then begin_writing() end
  if joiner ~= '' then
    local left = note_join(token, place, joiner, ttl)
    -- The holder renews it. After the holder has ended, the joined runs do.
    if holder and state ~= '2' then return {'renewed', request, text(left)} end
  end
  -- A process that relies on the lease knows its end from its own last renewal: the lease must not end before that. Nor may
  -- the process shorten a lease that was promised to somebody else with the token.
  local left = left_of(token, place)
  local gap = ttl - left  -- since the last confirmation
  local relied_on = not holder or holder.state ~= '4' or #joiners_of(token) > 0
  local life = relied_on and math.max(ttl, left) or ttl
  lease(token, place, life)
  if life < left then
    if place ~= K then settle_mark() end
    call_waiters(0, life)  -- waiters sleep until the old end
  end
  if not holder then
    write_holder(token, {since = now, fence = fence, mode = mode, min_hold = 0, state = state_of_entry, details = ARGV[6]}, life)
  elseif place == K then redis.call('PEXPIRE', HOLDERS, text(life + after))
  else extend(HOLDERS, life + after) end
  note_lease(token, life, holder and holder.state or state_of_entry)
  if request ~= '' then extend(REQUESTS, life) end  -- however long the holder takes to stop
  if joiner == '' and ARGV[9] == 'own' and gap > ttl / 2 then
    log('renewed_late', token, mine, {'late', text(gap)})
  end
  if ARGV[9] == 'other' then tell(token, 'renewed') end
  return {'renewed', request, text(life)}
end
redis.call('ZREM', READERS, token)
redis.call('ZREM', SLOTS, token)
if value == MARK then settle_mark() end

-- In a Redlock the majority decides, and this server may have missed or lost the hold. It is added unless this server knows
-- of a later hold, or of this hold's release.
local function nobody_later()
  return (held == 'none' and last_fence() <= tonumber(fence)) or is_newest(token, fence)
end

-- A hold that was removed on purpose stays removed.
if ttl > 0 and request == '' and ((ARGV[4] == '1' and may_restore(token, fence, mode)) or (ARGV[4] == '3' and nobody_later())) then
  mine.state = state_of_entry
  restore(token, mine, ttl)
  if joiner ~= '' then note_join(token, place_for(mode), joiner, ttl) end
  if ARGV[4] == '1' then log('reclaimed', token, mine, {'ttl', ARGV[2]}) end
  return {'reclaimed', request, text(ttl)}
end
-- The record of a hold from before ours has come back with a snapshot: its job holds nothing.
local is_in_the_way = held == 'one' or (held == 'several' and mode == 'exclusive')
if is_in_the_way and (last_fence() >= tonumber(fence) or not is_newest(token, fence)) then
  tell_loss('somebody else holds it')
  return {'not_mine', request, redis.call('PTTL', K), describe()}
end
tell_loss('nothing is held with its token')
return {'gone', request, '0'}
