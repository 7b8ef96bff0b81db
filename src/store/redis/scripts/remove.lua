-- Removes exactly the hold that was shown to the user, whatever the type of the lock's key.
-- Replies:
--   {'done'}     the hold is removed
--   {'changed'}  no current holder has this fingerprint
--   {'gone'}     the lock is free
if held == 'none' then return {'gone'} end
local shown, token = find_shown(Arg.fingerprint)
if not shown then return {'changed'} end
local holder = shown[SOURCE] ~= 'foreign' and token and holder_of(token)
local place = token and place_of(token)
local left = place and left_of(token, place) or 0
evict(token)
log_removal(shown, token, holder, Arg.request)
if shown[SOURCE] ~= 'foreign' then order_stop(token, Arg.request, left) end
hand_over()
forget_in_index()
return {'done'}
