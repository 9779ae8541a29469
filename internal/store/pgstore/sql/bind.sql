-- Roles that are bound to tenants. LoopX's row-level security shows a session the tenant that it names
-- itself; these objects hold a bound role to its own ones, whatever it names.
CREATE TABLE IF NOT EXISTS loopx_control_plane.loopx_migrate_bindings (
    role text NOT NULL,
    tenant_id text NOT NULL,
    CONSTRAINT loopx_migrate_bindings_pkey PRIMARY KEY (role, tenant_id)
);

-- The tenants that whoever connected is bound to, NULL for a role that is not bound. It asks for session_user,
-- which stays what it is in functions that run as their owner, and after SET ROLE.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_bound()
RETURNS text[] LANGUAGE plpgsql STABLE PARALLEL SAFE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (SELECT array_agg(b.tenant_id) FROM loopx_control_plane.loopx_migrate_bindings AS b WHERE b.role = session_user);
END $$;
-- A policy runs with the rights of whoever reads the table, and that may be a role nobody told us of.
GRANT EXECUTE ON FUNCTION loopx_control_plane.loopx_migrate_bound() TO PUBLIC;

-- Other roles' tenants are not for a bound role to know.
ALTER TABLE loopx_control_plane.loopx_migrate_bindings ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS loopx_migrate_bindings_scope ON loopx_control_plane.loopx_migrate_bindings;
CREATE POLICY loopx_migrate_bindings_scope ON loopx_control_plane.loopx_migrate_bindings FOR SELECT
    USING (role = session_user OR (SELECT loopx_control_plane.loopx_migrate_bound()) IS NULL);

-- Holds bound roles to their tenants on a table. The subselect is asked once per statement. The row's tenant is
-- compared, and not the setting, which a statement could change while it runs.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_hold(name text)
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    EXECUTE format('DROP POLICY IF EXISTS loopx_migrate_bound ON loopx_control_plane.%I', name);
    EXECUTE format('CREATE POLICY loopx_migrate_bound ON loopx_control_plane.%I AS RESTRICTIVE
        USING (coalesce(tenant_id = ANY ((SELECT loopx_control_plane.loopx_migrate_bound())::text[]), TRUE))
        WITH CHECK (coalesce(tenant_id = ANY ((SELECT loopx_control_plane.loopx_migrate_bound())::text[]), TRUE))', name);
END $$;

-- Functions that run as their owner see every tenant: each asks here first whether its caller may name this one.
CREATE OR REPLACE FUNCTION loopx_control_plane.loopx_migrate_admit(tenant text)
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF tenant IS DISTINCT FROM current_setting('loopx.tenant_id', TRUE) THEN
        RAISE EXCEPTION 'loopx_migrate_tenant: the tenant is not set' USING ERRCODE = 'insufficient_privilege';
    END IF;
    IF tenant <> ALL (loopx_control_plane.loopx_migrate_bound()) THEN
        RAISE EXCEPTION 'loopx_migrate_lead:bound:' USING ERRCODE = 'insufficient_privilege';
    END IF;
END $$;

REVOKE ALL ON FUNCTION loopx_control_plane.loopx_migrate_hold(text), loopx_control_plane.loopx_migrate_admit(text) FROM PUBLIC;
