package answer

import "github.com/loopx-project/loopx-migrate/store/pgstore"

// Installing returns the arguments of the pg install command that has the given options.
func Installing(o pgstore.InstallOptions) []string {
	argv := []string{"pg", "install"}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				argv = append(argv, "--"+flag, value)
			}
		}
	}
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
		argv = append(argv, "--same-database")
	}
	return argv
}
