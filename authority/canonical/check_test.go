package canonical

import (
	"testing"
	"unicode/utf8"
)

func TestThreeByteSequencesAreJudgedAsByTheStandardLibrary(t *testing.T) {
	edges := []byte{0x00, '"', 0x7F, 0x80, 0x9F, 0xA0, 0xBF, 0xC0, 0xFF}
	for first := 0xDF; first <= 0xF0; first++ {
		for _, second := range edges {
			for _, third := range edges {
				text := []byte{byte(first), second, third}
				_, size := utf8.DecodeRune(text)
				if isWhole := validUTF8Length(text) == 3; isWhole != (size == 3) {
					t.Errorf("% x: taken as valid: %v", text, isWhole)
				}
			}
		}
	}
}
