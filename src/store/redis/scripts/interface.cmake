# SPDX-License-Identifier: MIT
# The interface between C++ and the Lua scripts: the named values, and each script's parts and arguments. Both languages take
# them from here; src/cmake/Scripts.cmake says how. A script's own file describes its replies.

# The next three groups are stored, so their texts must not change.

# The state in an entry of HOLDERS; see holder_of() in common.lua.
klock_values(HoldState
  run=0       # held by a run
  cooldown=1  # released, but kept for the rest of its --min-hold
  left=2      # released by its holder, but kept for the runs that have joined it
  script=3    # held for a shell script, by a keeper
  detached=4  # held without any process
)
# The value of the lock's key, where it is not the token of an exclusive holder.
klock_values(KeyValue
  shared=klock:shared  # held by readers or in slots, whose tokens are in READERS and SLOTS
)
# An entry of WAITERS stores `polls` as a flag; see waiter_of() in common.lua.
klock_values(Flag no=0 yes=1)

# What the server keeps: the last fence after its hold began, the records of jobs (k_job_life), and about so many events.
klock_values(Keep fence_ms=86400000 jobs_ms=34560000000 events=10000)
# The kind of an update that a script leaves to notes.lua; see keys.lua.
klock_values(Update event job index lease)

# The kind of an attempt.
klock_values(How
  enqueue   # Join the queue if the lock is busy.
  no_wait   # Give up if the lock is busy.
  unprobed  # Like no_wait, but the client has sent no probe (a plain write, see role_check.hpp) before the script.
  claim     # Turn our grant into a hold.
  vote      # Get this server's vote in a Redlock. A vote is not a hold yet: its fence is only proposed (the entry has
            # fence 0). settle.lua stores the fence and logs the acquisition.
)
# What to do if the server has forgotten the hold.
klock_values(IfGone
  report          # Report the loss.
  reclaim         # Restore the hold if nobody has held the lock since.
  redlock_report  # The server is part of a Redlock: report the loss, but do not log it.
  redlock_add     # The server is part of a Redlock: add the hold, unless the server knows of a later hold.
)
# Whose hold a call is about.
klock_values(Whose
  own     # the caller's
  joined  # an ancestor's, which the caller has joined
  other   # that of another process, which does not know of this call yet
)

# The parts of every script that gets the keys of a lock.
set(lock_parts BASE base keys wake LIBRARY open log common queue holds restore REPLY_BY with_notes)

klock_script(acquire Acquire ${lock_parts} BASE eviction FAST_PATH short_acquire MANY
  ARGUMENTS
    token
    ttl           # ms
    how           # How
    number        # our number in the queue (0: none yet)
    polls         # Flag: we poll instead of listening on our channel
    mode          # exclusive, shared or slotsN
    waiter_life   # the lifetime of our entry in WAITERS (ms)
    details       # JSON
    max_waiters   # the most waiters that the queue may have ('': any number)
    state         # the HoldState of our entry in HOLDERS
    revoked       # the time of our last unanswered release ('': none); see revoke_releases() in common.lua
    job           # for write_job() in base.lua ('': none)
    was_queued    # Flag: we were in the queue, which allows the reply 'forgotten'
    passes_queue  # Flag: see Claim::passes_queue
    downgrades    # Flag: see Claim::downgrades
    ignores_pause  # Flag: see Claim::ignores_pause
    is_item     # Flag: see Claim::is_item
    allows_eviction  # Flag: see RedisUrl::allows_eviction
  LIST
    ancestors     # the tokens of our ancestors' holds
)

klock_script(renew Renew ${lock_parts} MANY
  ARGUMENTS
    token           # of the hold
    ttl             # ms; 0: only confirm the hold
    fence
    if_gone         # IfGone
    mode
    details         # JSON
    joiner          # the caller's own token if it has joined the hold ('': the hold is the caller's)
    state           # the HoldState of the holder's entry in HOLDERS
    whose           # Whose: own or other
    result          # the run's result, to be counted if the hold is lost
    revoked         # as for acquire
    end_to_shorten  # the `end` from an earlier reply, which allows this call to shorten that lease ('': none)
    job             # as for acquire, in case the hold is restored
)

klock_script(release Release ${lock_parts} FAST_PATH short_release MANY
  ARGUMENTS
    token
    if_gone      # IfGone: with reclaim or redlock_add, a forgotten hold is restored first
    mark       # the mark of --once to write ('': none)
    mark_life  # ms
    whose        # Whose
    min_hold     # ms
    event        # the event to log: for a waiter its outcome; 'lost' for a hold that we believe is no longer ours; '' to log
                 # nothing, as for a vote that won no majority
    reason       # the reason to log
    fence
    mode
    details      # JSON
    state        # the HoldState of our entry in HOLDERS
    result       # the run's result: 'succeeded', 'failed' or ''
    sent_at      # when this release was sent; see revoke_releases() in common.lua
    job          # as for acquire, but for the end
    job_start    # as `job` for renew
    is_item    # Flag: see Claim::is_item
    is_quiet     # Flag: see HoldEnd::is_quiet
)

klock_script(settle Settle ${lock_parts}
  ARGUMENTS
    token
    fence   # of the hold: the greatest that any of the servers has proposed
    waited  # ms
    ttl     # ms
    job     # as for acquire
)

set(eviction_arguments
  fingerprint  # of the holder that was shown to the user
  request      # the stop request (JSON)
)
klock_script(ask Ask ${lock_parts} ARGUMENTS ${eviction_arguments})
klock_script(remove Remove ${lock_parts} ARGUMENTS ${eviction_arguments})

klock_script(note Note ${lock_parts}
  ARGUMENTS
    id         # of the claim
    event      # its name
    mode
    details    # JSON
    reason     # for the event stop_requested, the stop request (JSON)
    unstopped  # for the event stop_requested; see Event::unstopped
    waited     # how long the claim has waited (ms; '': not logged)
)

klock_script(notes Notes BASE base LIBRARY open log
  ARGUMENTS
    doubtful  # how many of the first updates may have been written already
  LIST
    updates   # each item is the packed list of updates that one script has returned
)

klock_script(hold_on HoldOn
  ARGUMENTS
    token
    ttl    # ms; 0: only confirm the hold
)

klock_script(change_jobs ChangeJobs
  ARGUMENTS
    life     # of the key (ms)
    lines    # to append to each changed record
  LIST
    changes  # the name, `before` and `after` of each JobChange
)

klock_script(replace_report ReplaceReport
  ARGUMENTS
    before
    after
    life    # of the key (ms)
)

klock_script(signal Signal)

klock_script(check_access CheckAccess BASE eviction ARGUMENTS allows_eviction)
