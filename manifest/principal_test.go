package manifest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParsePrincipalAcceptsRolesAndTheCurrentUser(t *testing.T) {
	for _, text := range []string{"role:loopx_operator", Principal()} {
		got, err := ParsePrincipal(text)

		require.NoError(t, err)
		assert.Equal(t, text, got, "the principal changed")
	}
}

func TestParsePrincipalRefusesMalformedText(t *testing.T) {
	tooLong := "role:" + strings.Repeat("x", 64)
	for _, text := range []string{"", "ana", "os:", "role:", "role:1st", "role:a b", tooLong} {
		_, err := ParsePrincipal(text)
		assert.ErrorContains(t, err, "is not a principal", "wrong result for %q", text)
	}
}
