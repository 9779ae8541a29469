package system

// Unwritable is false: Windows has no test short of writing.
func Unwritable(string) bool { return false }
