//go:build unix

package manifest

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPrincipalIgnoresTheEnvironment(t *testing.T) {
	owner, err := OwnerOf(t.TempDir())
	require.NoError(t, err)
	t.Setenv("USER", "somebody-else")
	t.Setenv("LOGNAME", "somebody-else")

	assert.Equal(t, owner, Principal(), "the process is not the owner of its own files")
}

func TestParsePrincipalNamesAUserIDIfItCan(t *testing.T) {
	for text, want := range map[string]string{"os:#0": "os:root", "os:#987654321": "os:#987654321"} {
		got, err := ParsePrincipal(text)

		require.NoError(t, err)
		assert.Equal(t, want, got, "wrong canonical form of %s", text)
	}
}

func TestParsePrincipalRefusesAnInvalidUserID(t *testing.T) {
	for _, text := range []string{"os:#", "os:#-1", "os:#007", "os:#4294967295", "os:#4294967296"} {
		_, err := ParsePrincipal(text)
		assert.ErrorAs(t, err, new(*PrincipalError), "%q was not refused", text)
	}
}

// A grant to a misspelled name would apply to whoever gets that name later.
func TestParsePrincipalRefusesAnUnknownUser(t *testing.T) {
	_, err := ParsePrincipal("os:no-such-user-here")

	var refusal *PrincipalError
	require.ErrorAs(t, err, &refusal)
	assert.True(t, refusal.Unknown, "the name is reported as malformed: %v", err)
}
