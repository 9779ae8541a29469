package page

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Limits of one text on the page. The whole of it stands in the files beside it.
const (
	maxTextLength     = 240 // characters
	maxCombiningMarks = 3   // marks on one letter
)

// sanitizeText makes a text safe to read: it is on one line, no character in it is invisible or changes the
// direction of what follows, and it is not endless. Markup is the template's business.
func sanitizeText(text string) string {
	var b strings.Builder
	length, marks := 0, 0
	for _, r := range text {
		if marks++; !unicode.Is(unicode.M, r) {
			marks = 0
		}
		if length++; length > maxTextLength {
			fmt.Fprintf(&b, "… (%s characters)", formatCount(uint64(len([]rune(text)))))
			break
		}
		switch {
		case marks > maxCombiningMarks:
		case unicode.IsPrint(r) && r != unicode.ReplacementChar, r == '\u00a0':
			b.WriteRune(r)
		case unicode.IsSpace(r):
			b.WriteRune(' ')
		default:
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return b.String()
}

// sanitize is a copy of a value in which every text is legible, keys of maps too. Nothing that comes from
// a bundle reaches the page by another way.
func sanitize[T any](value T) T {
	return sanitizeValue(reflect.ValueOf(value)).Interface().(T)
}

func sanitizeValue(from reflect.Value) reflect.Value {
	to := reflect.New(from.Type()).Elem()
	to.Set(from)
	switch from.Kind() {
	case reflect.String:
		to.SetString(sanitizeText(from.String()))
	case reflect.Pointer:
		if !from.IsNil() {
			to.Set(reflect.New(from.Type().Elem()))
			to.Elem().Set(sanitizeValue(from.Elem()))
		}
	case reflect.Struct:
		for i := range from.NumField() {
			if to.Field(i).CanSet() { // the inside of a time.Time stays
				to.Field(i).Set(sanitizeValue(from.Field(i)))
			}
		}
	case reflect.Slice:
		if from.Type().Elem().Kind() != reflect.Uint8 && !from.IsNil() {
			to.Set(reflect.MakeSlice(from.Type(), from.Len(), from.Len()))
			for i := range from.Len() {
				to.Index(i).Set(sanitizeValue(from.Index(i)))
			}
		}
	case reflect.Map:
		if !from.IsNil() {
			to.Set(reflect.MakeMapWithSize(from.Type(), from.Len()))
			for entries := from.MapRange(); entries.Next(); {
				to.SetMapIndex(sanitizeValue(entries.Key()), sanitizeValue(entries.Value()))
			}
		}
	default: // numbers, digests
	}
	return to
}

// storeName is what people call a kind of store. An arm of a rehearsal is named after its kind, and
// otherwise by whoever made it.
func storeName[T ~string](kind T) string {
	names := map[authority.Kind]string{authority.KindLegacy: "Markdown files", authority.KindFile: "file journal", authority.KindSQLite: "SQLite",
		authority.KindPostgreSQL: "PostgreSQL", authority.KindNoKV: "NoKV", "all": "all stores", "source": "the original"}
	if name, known := names[authority.Kind(kind)]; known {
		return name
	}
	return string(kind)
}

// storeNameWithArticle is the name in a sentence: products go without an article.
func storeNameWithArticle(kind authority.Kind) string {
	name := storeName(kind)
	if strings.IndexFunc(name, unicode.IsLower) == 0 {
		return "the " + name
	}
	return name
}

// codeToWords makes a code readable: stall_exceeded is "stall exceeded".
func codeToWords(code string) string { return strings.ReplaceAll(code, "_", " ") }

// writerName is who tried to write behind a freeze.
func writerName(by string) string {
	switch by {
	case "loopx":
		return "LoopX"
	case "model":
		return "a stand-in for LoopX"
	case "commit":
		return "a direct commit"
	}
	return by
}
