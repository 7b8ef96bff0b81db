-- Turns this server's vote in a Redlock into a hold, after the majority of the servers has given us the lock.
-- ARGV:
--   1  token
--   2  the fence of the hold: the greatest that any of the servers has proposed
--   3  how long we have waited (ms)
--   4  ttl (ms)
--   5  the job, for write_job() in base.lua ('': none)
-- Replies:
--   {'done'}      the fence is stored and the acquisition is logged
--   {'not_mine'}  this server has no vote or hold with the token
local token, fence = ARGV[1], ARGV[2]
jobs[token] = ARGV[5]
local place, holder = place_of(token), holder_of(token)
if not place or not holder then return {'not_mine'} end
local last = last_fence()
local again = last == tonumber(fence)
redis.call('SET', FENCE, text(math.max(last, tonumber(fence))), 'PX', '86400000')
holder.fence = fence
write_holder(token, holder, left_of(token, place))
if not again then log('acquired', token, holder, {'waited', ARGV[3], 'ttl', ARGV[4]}) end
return {'done'}
