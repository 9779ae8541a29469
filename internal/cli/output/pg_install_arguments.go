package output

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// InstallArguments returns the arguments of the pg install command that has the given options.
func InstallArguments(o pgstore.InstallOptions) []string {
	line := cmdline.New("pg install")
	add := func(flag string, values ...string) { line = line.With(cmdline.Each(flag, values...)...) }
	add("identity", string(o.Identity))
	add("runtime-role", o.Runtime...)
	add("operator-role", o.Operators...)
	for _, binding := range o.Bind {
		add("bind", binding.String())
	}
	for _, binding := range o.Unbind {
		add("unbind", binding.String())
	}
	if o.SameDatabase {
		line = line.With(cmdline.On("same-database"))
	}
	add("store-format", strings.TrimPrefix(string(o.Format), "postgresql-"))
	return line.Argv()
}
