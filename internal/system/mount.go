package system

import "os"

// SameMount reports whether a file can be renamed from one existing directory into another.
// It is true where that cannot be found out.
func SameMount(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	if errFirst != nil || errSecond != nil {
		return true
	}
	x, _ := Of(first)
	y, _ := Of(second)
	return x.Device == y.Device && mountID(a) == mountID(b)
}
