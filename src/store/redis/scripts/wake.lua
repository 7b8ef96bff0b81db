-- Messages to waiters and holders.

-- A waiter's or holder's own channel, next to its queue in the same Cluster slot.
local function channel_of(token) return string.sub(QUEUE, 1, -6) .. 'wake:' .. string.sub(token, 1, 12) end

-- Whether somebody received it. A user who may not publish reaches nobody.
local function tell(token, message)
  local receivers = redis.pcall('PUBLISH', channel_of(token), message)
  return type(receivers) == 'number' and receivers > 0
end

-- Whether the waiter still has its connection; where that may not be asked, it counts as alive.
local function listens(token)
  local answer = redis.pcall('PUBSUB', 'NUMSUB', channel_of(token))
  return type(answer[2]) ~= 'number' or answer[2] > 0
end

-- How long (ms) the lock waits for a waiter: so that the next one has it within a second.
local TURN = 950
-- This many waiters are told when to look. The others look by themselves, after one second for each waiter ahead.
local CALLED = 32

-- Tells a waiter to look in `wait` ms at the latest. False: it does not listen. A waiter that will look by then anyway is
-- not woken, so each is told only once when the lock changes hands quickly.
local function call_waiter(token, wait)
  local entry = redis.call('HGET', WAITERS, token) or ''
  local due = string.match(entry, '^[%w ]+' .. DUE)
  if due and tonumber(due) <= now + wait then return true end
  local polls = string.find(entry, '^%d+ %d+ %d+ 1 ')
  if not polls and not tell(token, 'next ' .. text(wait)) then return false end
  local noted, count = string.gsub(entry, due and DUE or '{', '{"due":' .. text(now + wait) .. ',', 1)
  if count > 0 then redis.pcall('HSET', WAITERS, token, noted) end  -- a full server may refuse
  return true
end

-- Tells the first waiters from position `at` when to look: not one alone, as any of them may be frozen.
local function call_waiters(at, wait)
  local left = CALLED
  repeat
    local tokens = redis.call('ZRANGE', QUEUE, text(at), text(at + left - 1))
    local all = #tokens < left
    for _, token in ipairs(tokens) do
      if call_waiter(token, wait) then left = left - 1 end
    end
    at = at + #tokens
  until all or left == 0
end
