//go:build unix

package gateway

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

func TestOnlyAProcessWithoutTheHookIsEvicted(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	base, err := stateDir()
	require.NoError(t, err)
	dir, err := prepareHookDir(base, "", nil)
	require.NoError(t, err)
	tmp := filepath.Join(dir, "tmp")
	locator := func(name string) string { return filepath.Join(tmp, "loopx-effect-runtime-1", "runtime-"+name+".json") }
	require.NoError(t, os.Mkdir(filepath.Dir(locator("")), 0o700))
	for name, announced := range map[string]string{"hooked": "now", "unhooked": "of an earlier process"} {
		require.NoError(t, os.WriteFile(locator(name), fmt.Appendf(nil, `{"pid": %d, "token": "now"}`, os.Getpid()), 0o600))
		require.NoError(t, os.WriteFile(locator(name)+".hook", []byte(announced), 0o600))
	}
	if !Unhooked() {
		t.Error("status would not report it")
	}
	removeLocatorsWithoutHook(tmp)
	if left := pathname.Glob(tmp, "*/*.json"); len(left) != 1 || left[0] != locator("hooked") {
		t.Errorf("the locators are %v", left)
	}
}
