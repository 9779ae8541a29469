package login

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
)

const (
	here      = "postgres://team@here/loopx"
	there     = "postgres://team@there/loopx"
	encrypted = "?sslmode=require"
	withheld  = "?passfile=/nowhere/.pgpass&password="
)

func setShellPassword(t *testing.T) {
	t.Setenv("HOME", "/nowhere")
	t.Setenv("PGPASSFILE", "")
	t.Setenv("PGPASSWORD", "secret")
}

func TestShellPasswordGoesOnlyToGivenServers(t *testing.T) {
	setShellPassword(t)
	const pair = "postgres://team@here,there/loopx"
	for _, c := range []struct{ name, inUse, configured, url, want string }{
		{"no URL", "", "", here, here},
		{"the recorded URL", here, here, here, here},
		{"two hosts", pair, pair, pair, pair},
		{"another database", here + "2", "", here, here},
		{"another server", there, "", here, here + withheld},
		{"two given servers", here + " " + there + encrypted, here, here, here},
		{"a replaced setting", there, here, here, here + withheld},
		{"a stronger URL", here + encrypted, "", here, here + encrypted},
		{"a stronger URL elsewhere", here + "2 " + there + encrypted, "", here, here},
		{"a stronger, replaced setting", here + "2", here + encrypted, here, here + encrypted},
		{"a typed URL without the setting's password", here, here + encrypted, here, here},
	} {
		ctx := WithGiven(t.Context(), Given{InUse: strings.Fields(c.inUse), Configured: c.configured})
		assert.Equal(t, c.want, Restrict(ctx, c.url).URL, c.name)
		assert.Equal(t, c.want, Restrict(Detach(ctx), c.url).URL, "%s, detached", c.name)
		assert.Equal(t, c.want, Restrict(ctx, c.want).URL, "%s, restricted twice", c.name)
	}
}

func TestConfiguredPasswordKeepsItsProtectionInATypedURL(t *testing.T) {
	const typed, otherRole = "postgres://team@configured/loopx", "postgres://other@configured/loopx"
	configured := pgurl.Conceal("postgres://team:secret@configured/loopx" + encrypted)
	ctx := WithGiven(t.Context(), Given{InUse: []string{typed, otherRole}, Configured: configured})
	assert.Equal(t, Restricted{URL: typed + encrypted, ProtectedBy: configured}, Restrict(ctx, typed))
	assert.Equal(t, Restricted{URL: otherRole}, Restrict(ctx, otherRole))
}

func TestInnerCodeCannotDeclareARecordedURL(t *testing.T) {
	setShellPassword(t)
	ctx := WithURLs(WithURLs(t.Context(), there), here)
	assert.True(t, Restrict(ctx, here).IsPasswordWithheld)
}

func TestOldAddressGetsThePasswordWithItsProtection(t *testing.T) {
	setShellPassword(t)
	ctx := AllowOldAddress(WithURLs(t.Context(), there+encrypted), here)
	assert.Equal(t, here+encrypted, Restrict(ctx, here).URL)
	assert.True(t, Restrict(ctx, "postgres://team@third/loopx").IsPasswordWithheld)
}
