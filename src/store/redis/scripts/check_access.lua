-- For a dry run: fails as acquire.lua would for lack of the right to its keys, or on a server that evicts. Changes nothing.
return refusal_for_eviction() or 1
