-- The table that LoopX's schema loopx_postgresql_authority_store_v1 adds.
CREATE TABLE IF NOT EXISTS loopx_control_plane.authority_checkpoints (
    tenant_id text NOT NULL,
    goal_id text NOT NULL,
    cursor bigint NOT NULL,
    projection jsonb NOT NULL,
    projection_digest text NOT NULL,
    created_at timestamp with time zone DEFAULT transaction_timestamp() NOT NULL,
    CONSTRAINT authority_checkpoints_pkey PRIMARY KEY (tenant_id, goal_id, cursor),
    CONSTRAINT authority_checkpoints_cursor_check CHECK (cursor > 0),
    CONSTRAINT authority_checkpoints_projection_digest_check CHECK (length(projection_digest) = 64),
    CONSTRAINT authority_checkpoints_tenant_id_goal_id_fkey FOREIGN KEY (tenant_id, goal_id)
        REFERENCES loopx_control_plane.authority_heads (tenant_id, goal_id) ON DELETE CASCADE
);

ALTER TABLE loopx_control_plane.authority_checkpoints ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;

DROP POLICY IF EXISTS authority_checkpoints_tenant_scope ON loopx_control_plane.authority_checkpoints;
CREATE POLICY authority_checkpoints_tenant_scope ON loopx_control_plane.authority_checkpoints
    USING (tenant_id = current_setting('loopx.tenant_id', TRUE))
    WITH CHECK (tenant_id = current_setting('loopx.tenant_id', TRUE));
