package cmdline

// Flagged formats a flag and its value as one word: --name=value.
func Flagged(name, value string) string { return "--" + name + "=" + value }
