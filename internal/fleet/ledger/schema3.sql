-- Version 3: what loopx-migrate says of each Goal, and the pause after a wave that nobody wrote to. It only adds.

ALTER TABLE loopx_fleet.goal ADD agents_can_work text NOT NULL DEFAULT ''; -- empty from earlier releases

ALTER TABLE loopx_fleet.plan ADD idle_wave int NOT NULL DEFAULT 0; -- the last such wave
GRANT UPDATE (idle_wave) ON loopx_fleet.plan TO loopx_fleet_operator;
