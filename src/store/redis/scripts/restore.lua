-- Restores a hold that the server has forgotten (--on-gone reclaim). The server may have lost everything, or have gone back to
-- an older state: a snapshot, or the state of a replica.

-- Whether nobody has acquired the lock since the hold with this fence began. If so, whatever else is stored dates from before
-- that hold, or is a grant that nobody has claimed. Another program's value and a vote in a Redlock cannot be dated, so with
-- either of them the answer is false.
local function is_newest(token, fence)
  local last = tonumber(redis.call('GET', FENCE) or '0')
  fence = tonumber(fence)
  if not last or last > fence then return false end
  -- While the server's clock is behind our fence, a later holder may have got a smaller fence than ours.
  if last > 0 and last < fence and now_us < fence then return false end
  if held == 'one' and not value then return false end
  for _, other in ipairs(held == 'one' and {value} or members()) do
    local holder = other ~= token and holder_of(other)
    if holder and (holder.fence == '0' or tonumber(holder.fence) >= fence) then return false end
    if other ~= token and not holder and not waiter_of(other) then return false end
  end
  return true
end

local function stored_holders()
  local found, entries = {}, redis.pcall('HGETALL', HOLDERS)
  for i = 1, #entries, 2 do found[entries[i]] = holder_of(entries[i]) end
  return found
end

-- Whether a shared or slot hold may be restored although the last fence is greater than its own. It may if a stored entry shows
-- that the greater fence belongs to a hold that shared the lock with ours.
local function has_witness(token, fence, mode)
  if mode == 'exclusive' or held == 'one' then return false end
  local last, holders = redis.call('GET', FENCE), stored_holders()
  for _, holder in pairs(holders) do
    if holder.mode ~= 'exclusive' then
      -- An exclusive holder removes all entries. This entry is as old as our hold or older, so no exclusive holder has come
      -- since our hold began.
      if mode == 'shared' and tonumber(holder.fence) <= tonumber(fence) then return true end
      -- The holder with the last fence has shared the lock with us if its hold is a restored one (the entry's
      -- start is later than the time in its fence), or if our own entry is still beside its entry.
      local restored = tonumber(holder.fence) < holder.since * 1000
      if holder.fence == last and (restored or (holders[token] and admits(mode))) then return true end
    end
  end
  return false
end

-- Whether the hold may be restored. A hold that was released or removed stays ended, however often a request is repeated.
local function may_restore(token, fence, mode)
  local own = holder_of(token)
  if fence == '0' or (own and own.state == HoldState.cooldown) or redis.call('HGET', REQUESTS, id_of(token)) then return false end
  if not is_newest(token, fence) and not has_witness(token, fence, mode) then return false end
  local told = last_event(K, id_of(token))
  return told ~= 'released' and told ~= 'lost' and told ~= 'forced'
end

-- Removes the stale records of holds that conflict with ours. Those holds had ended when ours began, but the server no longer
-- knows how they ended.
local function end_older(token, mode)
  for other, holder in pairs(stored_holders()) do
    if other ~= token and (mode == 'exclusive' or holder.mode == 'exclusive') then
      redis.call('HDEL', HOLDERS, other)
      if holder.state ~= HoldState.cooldown then
        log('released', other, holder, {'reason', 'it had ended; the server forgot how'})
      end
    end
  end
  if mode == 'exclusive' then redis.call('DEL', READERS, SLOTS) end
  if mode == 'exclusive' or held == 'one' then
    redis.call('DEL', K)
    kind, value, held = 'none', nil, 'none'
  end
end

-- Stores our hold again. `entry` has its fence, mode, state and details. A hold with --slots is restored even if all slots are
-- taken: one of the other holds has ended, and we cannot tell which.
local function restore(token, entry, life)
  local fence = tonumber(entry.fence)
  leave_queue(token)
  end_older(token, entry.mode)
  lease(token, place_for(entry.mode), life)
  redis.call('SET', FENCE, text(math.max(tonumber(redis.call('GET', FENCE) or '0') or 0, fence)), 'PX', Keep.fence_ms)
  -- An exclusive hold's start is taken from its fence. Shared and slot holds get the present time, by which has_witness()
  -- recognises a restored entry.
  entry.since, entry.min_hold = entry.mode == 'exclusive' and math.min((fence - fence % 1000) / 1000, now) or now, 0
  write_holder(token, entry, life)
  note_lease(token, life, entry.state)
end
