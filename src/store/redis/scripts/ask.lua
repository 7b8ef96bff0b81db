-- Sends a stop request to the holder that was shown to the user. If that hold is detached and no run has
-- joined it, there is no process to stop, so it is removed at once.
-- Replies:
--   {'done'}     the request is stored, or the detached hold is removed
--   {'changed'}  no current holder has this fingerprint
--   {'gone'}     the lock is free, or the hold is in cooldown
--   {'foreign'}  the holder is another program, which cannot be asked
if held == 'none' then return {'gone'} end
local shown, token = find_shown(Arg.fingerprint)
if not shown then return {'changed'} end
if shown[SOURCE] == 'foreign' then return {'foreign'} end
if shown[SOURCE] == 'cooldown' then return {'gone'} end
local holder = holder_of(token)
if holder and holder.state == HoldState.detached and #joiners_of(token) == 0 then
  evict(token)
  log_removal(shown, token, holder, Arg.request)
  hand_over()
  forget_in_index()
else
  local left = left_of(token, place_of(token))
  order_stop(token, Arg.request, left)
  if holder and holder.state == HoldState.detached then
    -- The detached hold counts as released from now on. It ends when the last run that has joined it ends.
    holder.state = HoldState.left
    write_holder(token, holder, left)
  end
end
return {'done'}
