package decisions

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProseIsNotWrittenOverAnEditMadeSinceItWasRead(t *testing.T) {
	_, laptop := newTeam(t)
	before := laptop.read(laptop.state)
	pieces, err := splitStateFile(before)
	require.NoError(t, err)
	laptop.editState("Next on laptop", "Typed meanwhile")
	typed := laptop.read(laptop.state)
	r := &syncRound{Host: laptop.Host}
	r.registration.StateFile = laptop.state
	if err := r.writeProse(t.Context(), []byte(before), before+"- From the desk.\n", pieces); err == nil || laptop.read(laptop.state) != typed {
		t.Errorf("got %v, and the state file is\n%s", err, laptop.read(laptop.state))
	}
}
