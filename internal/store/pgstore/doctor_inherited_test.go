package pgstore

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestDoctorNamesTheSourceOfAnInheritedPrivilege_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	b := newTestDB(t)
	group := b.Role(t, "readers")
	b.Exec(t, "GRANT "+group+" TO "+b.runtime)
	const privilege = "DELETE ON loopx_control_plane.authority_heads"
	for _, c := range []struct{ granted, to, want string }{
		{privilege, b.runtime, "which revokes them"},
		{privilege, "PUBLIC", "from PUBLIC;"},
		{privilege, group, "from " + group + ";"},
		{"pg_read_all_data", b.runtime, "from pg_read_all_data;"},
	} {
		b.Exec(t, "GRANT "+c.granted+" TO "+c.to)

		checks, err := Doctor(t.Context(), Server{DSN: b.DSN(b.operator)}, DoctorOptions{Runtime: b.runtime})

		require.NoError(t, err)
		i := slices.IndexFunc(checks, func(c Check) bool { return c.Name == "runtime_privileges" })
		require.Contains(t, checks[i].Fix, c.want)
		b.Exec(t, "REVOKE "+c.granted+" FROM "+c.to)
	}
}
