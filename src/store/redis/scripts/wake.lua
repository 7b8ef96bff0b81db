-- Messages to waiters and holders.

-- The channel on which the waiter or holder with this token listens. Its name has the same Cluster slot as the queue.
local function channel_of(token) return string.sub(QUEUE, 1, -6) .. 'wake:' .. string.sub(token, 1, 12) end

-- Publishes `message` on the token's channel, and returns whether anybody received it. Always false if we may not publish.
local function tell(token, message)
  local receivers = redis.pcall('PUBLISH', channel_of(token), message)
  return type(receivers) == 'number' and receivers > 0
end

-- Whether the waiter is still subscribed to its channel. If we may not run PUBSUB, every waiter counts as subscribed.
local function listens(token)
  local answer = redis.pcall('PUBSUB', 'NUMSUB', channel_of(token))
  return type(answer[2]) ~= 'number' or answer[2] > 0
end

-- A waiter's turn: the longest time (ms) for which a grant waits to be claimed. If the waiter is frozen, the
-- next waiter has the lock within a second.
local TURN = 950
-- At most this many waiters at the front of the queue are told when to poll. The others poll by themselves,
-- after one second for each waiter ahead.
local CALLED = 32

-- Tells a waiter to poll in `wait` ms at the latest. Notes that time in the waiter's entry. Returns false if
-- a message was needed and nobody received it. A waiter that cannot listen gets no message. Nor does one that
-- was told to poll by then already, so each waiter is told only once when the lock changes hands quickly.
local function call_waiter(token, wait)
  local entry = redis.call('HGET', WAITERS, token) or ''
  local due = string.match(entry, '^[%w ]+' .. DUE)
  if due and tonumber(due) <= now + wait then return true end
  local polls = string.match(entry, '^%d+ %d+ %d+ (%d) ') == Flag.yes
  if not polls and not tell(token, 'next ' .. text(wait)) then return false end
  local noted, count = string.gsub(entry, due and DUE or '{', '{"due":' .. text(now + wait) .. ',', 1)
  if count > 0 then redis.pcall('HSET', WAITERS, token, noted) end  -- a server that is out of memory may refuse this
  return true
end

-- Tells up to CALLED waiters, from position `at` on, to poll in `wait` ms. Telling only one is not enough, as it may be frozen.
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
