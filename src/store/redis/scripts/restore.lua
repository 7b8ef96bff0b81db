-- Comes after holds.lua: taking back a hold that the server has forgotten (--on-gone reclaim). The server may have lost
-- everything, or have gone back to an older state: a snapshot, or that of a replica.

-- Whether nobody has acquired the lock since the hold with this fence did. Then whatever else is stored dates from before
-- that hold, or is a grant that nobody has claimed. Another client's value or a vote in a Redlock has no date.
local function is_newest(token, fence)
  local last = tonumber(redis.call('GET', FENCE) or '0')
  fence = tonumber(fence)
  if not last or last > fence then return false end
  -- While the clock is behind our fence, a later holder may have got a smaller one.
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

-- For a reader or a slot: whether the greater fence is that of a hold that began beside ours.
local function has_witness(token, fence, mode)
  if mode == 'exclusive' or held == 'one' then return false end
  local last, holders = redis.call('GET', FENCE), stored_holders()
  for _, holder in pairs(holders) do
    if holder.mode ~= 'exclusive' then
      -- A writer removes all entries, so none has come since this one was written.
      if mode == 'shared' and tonumber(holder.fence) <= tonumber(fence) then return true end
      -- An entry that is newer than its fence was itself taken back. Our own entry shows that we held the lock together.
      local restored = tonumber(holder.fence) < holder.since * 1000
      if holder.fence == last and (restored or (holders[token] and admits(mode))) then return true end
    end
  end
  return false
end

-- A hold that was released or removed stays so, however often a request is repeated.
local function may_restore(token, fence, mode)
  local own = holder_of(token)
  if fence == '0' or (own and own.state == '1') or redis.call('HGET', REQUESTS, id_of(token)) then return false end
  if not is_newest(token, fence) and not has_witness(token, fence, mode) then return false end
  local told = last_event(K, id_of(token))
  return told ~= 'released' and told ~= 'lost'
end

-- The holds that are incompatible with ours had ended when ours began. How they ended is not known any more.
local function end_older(token, mode)
  for other, holder in pairs(stored_holders()) do
    if other ~= token and (mode == 'exclusive' or holder.mode == 'exclusive') then
      redis.call('HDEL', HOLDERS, other)
      if holder.state ~= '1' then log('released', other, holder, {'reason', 'it had ended; the server forgot how'}) end
    end
  end
  if mode == 'exclusive' then redis.call('DEL', READERS, SLOTS) end
  if mode == 'exclusive' or held == 'one' then
    redis.call('DEL', K)
    kind, value, held = 'none', nil, 'none'
  end
end

-- `entry`: fence, mode, state and details. A slot is restored even if all are taken: one of those holds has ended, and
-- we cannot tell which.
local function restore(token, entry, life)
  local fence = tonumber(entry.fence)
  leave_queue(token)
  end_older(token, entry.mode)
  lease(token, place_for(entry.mode), life)
  redis.call('SET', FENCE, text(math.max(tonumber(redis.call('GET', FENCE) or '0') or 0, fence)), 'PX', '86400000')
  -- The fence tells when the hold began. Readers and slots need the present time: see has_witness().
  entry.since, entry.min_hold = entry.mode == 'exclusive' and math.min((fence - fence % 1000) / 1000, now) or now, 0
  write_holder(token, entry, life)
  note_lease(token, life, entry.state)
end
