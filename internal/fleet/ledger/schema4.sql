-- Version 4: health checks for which LoopX is not started. It only adds.

-- It names a round, so that the next one asks LoopX again, whichever release requests it.
ALTER TABLE loopx_fleet.health ADD skip_loopx_round int;
GRANT UPDATE (skip_loopx_round) ON loopx_fleet.health TO loopx_fleet_operator;
