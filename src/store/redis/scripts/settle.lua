-- Turns this server's vote in a Redlock into a hold, after the majority of the servers has given us the lock.
-- Replies:
--   {'done'}      the fence is stored and the acquisition is logged
--   {'not_mine'}  this server has no vote or hold with the token
local token, fence = Arg.token, Arg.fence
jobs[token] = Arg.job
local place, holder = place_of(token), holder_of(token)
if not place or not holder then return {'not_mine'} end
local last = last_fence()
local again = last == tonumber(fence)
redis.call('SET', FENCE, text(math.max(last, tonumber(fence))), 'PX', Keep.fence_ms)
holder.fence = fence
write_holder(token, holder, left_of(token, place))
if not again then log('acquired', token, holder, {'waited', Arg.waited, 'ttl', Arg.ttl}) end
return {'done'}
