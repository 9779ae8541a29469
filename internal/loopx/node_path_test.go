package loopx

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestNodeIsFoundWhereLoopXLooks(t *testing.T) {
	const beside, onPath, named = "26.1.0", "26.2.0", "26.3.0"
	for name, c := range map[string]struct {
		release, variable string
		hasNodeOnPath     bool
		want, remedy      string
	}{
		"beside Python":              {release: "2.4.2", want: beside},
		"beside an earlier Python":   {release: "2.4.1", remedy: "first on PATH"},
		"PATH comes first":           {release: "2.4.10", hasNodeOnPath: true, want: onPath},
		"the variable wins":          {release: "2.4.3", variable: "node26", hasNodeOnPath: true, want: named},
		"the variable is a path":     {release: "2.4.10", variable: "/node26", want: named},
		"the variable is blank":      {release: "2.4.10", variable: " ", want: beside},
		"the variable is not known":  {release: "2.4.2", variable: "node26", hasNodeOnPath: true, want: onPath},
		"the variable names nothing": {release: "2.4.10", variable: "gone", hasNodeOnPath: true, remedy: "LOOPX_NODE_BIN"},
	} {
		t.Run(name, func(t *testing.T) {
			prefix, search := t.TempDir(), t.TempDir()
			writeNode := func(dir, name, version string) {
				writeFile(t, dir, name, "#!/bin/sh\necho v"+version+" 3.53.0 \"$0\"\n")
			}
			bin := writePipInstall(t, prefix, c.release, "#!"+filepath.Join(prefix, "bin", "python"))
			writeFile(t, bin, "python", "#!/bin/sh\n")
			writeNode(bin, "node", beside)
			writeNode(search, "node26", named)
			if c.hasNodeOnPath {
				writeNode(search, "node", onPath)
			}
			if filepath.IsAbs(c.variable) {
				c.variable = search + c.variable
			}
			t.Setenv("LOOPX_NODE_BIN", c.variable)
			i := &Installation{Program: filepath.Join(bin, "loopx"), Search: search}
			i.AdmitsSQLite = func(string) bool { return true }
			p, err := i.Find(t.Context())
			require.NoError(t, err)

			assert.Equal(t, c.want, i.Node(t.Context()).Version)
			fault, problem := FindMissingPrerequisite(t.Context(), i, p), i.NodeProblem(t.Context())
			if c.want == "" {
				assert.Contains(t, fault.Remedy, c.remedy)
				require.NotNil(t, problem)
				assert.Contains(t, problem.Detail, c.remedy)
				return
			}
			assert.Empty(t, fault.Cause)
			assert.Nil(t, problem)
			s, err := i.Isolated(t.Context())
			require.NoError(t, err)
			defer func() { assert.NoError(t, s.Close()) }()
			if c.want == named {
				assert.Equal(t, filepath.Join(search, "node26"), getenv(s.Env, "LOOPX_NODE_BIN"), "on a copy")
			}
		})
	}
}
