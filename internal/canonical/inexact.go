package canonical

// minInexactDigits is the number of digits in 2^53, from which on a double cannot represent every integer.
const minInexactDigits = 16

// HoldsInexactInteger reports whether canonical text contains an integer beyond 2^53. It parses the text only if
// it has a long enough run of digits, which is rare.
func HoldsInexactInteger(text []byte) bool {
	if !hasDigitRun(text) {
		return false
	}
	odd, err := Inspect(text)
	return err == nil && odd.InexactInteger
}

// hasDigitRun looks for minInexactDigits consecutive digits. Every such run includes an offset that is a multiple
// of minInexactDigits, so only those offsets are sampled.
func hasDigitRun(text []byte) bool {
	for i := 0; i < len(text); i += minInexactDigits {
		if !isDigit(text[i]) {
			continue
		}
		start, end := i, i+1
		for start > 0 && isDigit(text[start-1]) {
			start--
		}
		for end < len(text) && isDigit(text[end]) {
			end++
		}
		// Digests hold such runs too, but a number follows punctuation or a sign.
		if end-start >= minInexactDigits && (start == 0 || text[start-1] < 'a' && text[start-1] != '"') {
			return true
		}
	}
	return false
}
