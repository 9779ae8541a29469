-- Which runtime roots use a Goal beside the one that leads it, by a name for people. Nothing is decided by it:
-- whoever takes a Goal out of the server names them first.
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_hosts (
    tenant_id text NOT NULL,
    goal_id text NOT NULL,
    root text NOT NULL,
    name text NOT NULL,
    joined_at timestamp with time zone DEFAULT transaction_timestamp() NOT NULL,
    CONSTRAINT loopx_migrate_hosts_pkey PRIMARY KEY (tenant_id, goal_id, root)
);
ALTER TABLE loopx_control_plane.loopx_migrate_hosts ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS loopx_migrate_hosts_tenant_scope ON loopx_control_plane.loopx_migrate_hosts;
CREATE POLICY loopx_migrate_hosts_tenant_scope ON loopx_control_plane.loopx_migrate_hosts
    USING (tenant_id = current_setting('loopx.tenant_id', TRUE))
    WITH CHECK (tenant_id = current_setting('loopx.tenant_id', TRUE));
SELECT loopx_control_plane.loopx_migrate_hold('loopx_migrate_hosts');

-- Under which other tenants a Goal stands open here, as far as the caller may name them: a mistyped tenant is noticed by it.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_tenants(goal text)
RETURNS text LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce(string_agg(f.tenant_id, ', ' ORDER BY f.tenant_id), '') FROM loopx_control_plane.loopx_migrate_fences AS f
        WHERE f.goal_id = goal AND f.state = 'open' AND f.tenant_id <> current_setting('loopx.tenant_id', TRUE)
            AND coalesce(f.tenant_id = ANY ((SELECT loopx_control_plane.loopx_migrate_bound())::text[]), TRUE)
            AND EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_seals AS s WHERE s.tenant_id = f.tenant_id AND s.goal_id = f.goal_id)
$$;
REVOKE ALL ON FUNCTION loopx_control_plane.loopx_migrate_tenants(text) FROM PUBLIC;
