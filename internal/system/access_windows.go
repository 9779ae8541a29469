package system

// Unwritable returns false: on Windows only an attempt to write can tell.
func Unwritable(string) bool { return false }

// ReadOnlyMount is never true on Windows.
func ReadOnlyMount(string) bool { return false }
