package sharing

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestInvitationsThatAreRefusedBeforeAnythingIsWritten(t *testing.T) {
	const address, week = "127.0.0.1:8443", 7 * 24 * time.Hour
	require.NoError(t, Invite{Name: "bench", Address: address, Agents: []string{"ana"}, Lifetime: week}.Check())
	for name, c := range map[string]struct {
		invite Invite
		reason string
	}{
		"name":        {Invite{Name: "../bench", Address: address, Lifetime: time.Hour}, "argument_invalid"},
		"no address":  {Invite{Name: "bench", Lifetime: time.Hour}, "flag_value"},
		"no lifetime": {Invite{Name: "bench", Address: address}, "flag_value"},
		"too long":    {Invite{Name: "bench", Address: address, Lifetime: week + time.Second}, "flag_value"},
		"agent":       {Invite{Name: "bench", Address: address, Agents: []string{"--flag"}, Lifetime: time.Hour}, "flag_value"},
		"no registry": {Invite{Name: "bench", Address: address, Lifetime: time.Hour}, "usage"},
	} {
		f := emptyFlow(t)
		before := fixture.TreeHash(t, f.Place.Root())
		if word, _, err := c.invite.Run(t.Context(), f, LoopX{}); reasonOf(err) != c.reason || word != "" {
			t.Errorf("%s: got %v, want %s", name, err, c.reason)
		}
		fixture.Unchanged(t, f.Place.Root(), before)
	}
}

// A service of 0.4.0 compares only after the invitation was redeemed, which uses it up.
func TestHostWithoutWorkAsksForNoComparison(t *testing.T) {
	other := httptest.NewServer(nil) // no service: every request fails
	defer other.Close()
	j := &joinRun{f: emptyFlow(t)}
	j.Invitation.Address = other.Listener.Addr().String()
	if err := j.compareWithService(t.Context(), gateway.Work{}); err != nil || j.redeemed {
		t.Errorf("got %v; redeemed: %t", err, j.redeemed)
	}
}
