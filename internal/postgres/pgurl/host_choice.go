package pgurl

const targetSessionAttrs = "target_session_attrs"

// TargetSessionAttrs returns the value of that parameter in this process, or "" if nothing sets it.
func TargetSessionAttrs(text string) string {
	a, _ := Parse(text) // the driver refuses an invalid string
	return a.resolveParameters(a.parametersFromEnvironment())[targetSessionAttrs]
}
