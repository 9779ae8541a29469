package pgurl

// SameDatabase reports whether two connection strings differ in nothing but the role.
func SameDatabase(a, b string) bool {
	var bare [2]string
	for i, text := range []string{a, b} {
		u := parse(fromKeywords(text))
		if u == nil {
			return false
		}
		query := u.Query()
		query.Del("user")
		bare[i] = u.Host + u.Path + "?" + query.Encode()
	}
	return bare[0] == bare[1]
}
