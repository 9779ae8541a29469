package system

// Unwritable is false: Windows has no test short of writing.
func Unwritable(string) bool { return false }

// ReadOnlyMount is never true on Windows.
func ReadOnlyMount(string) bool { return false }
