package canonical

// Less reports whether key a is printed before key b: array indices first, by
// number, then all other keys by code point.
//
// Deprecated: Append and Map.Spell order the keys themselves.
func Less(a, b string) bool {
	i, aIsIndex := parseIndexKey([]byte(a))
	j, bIsIndex := parseIndexKey([]byte(b))
	switch {
	case aIsIndex && bIsIndex:
		return i < j
	case aIsIndex != bIsIndex:
		return aIsIndex
	}
	return a < b
}
