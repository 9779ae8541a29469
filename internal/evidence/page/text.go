package page

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Limits of one text on the page. The bundle's JSON files have the full text.
const (
	maxTextLength     = 240 // characters
	maxCombiningMarks = 3   // combining marks on one letter
)

// sanitizeText makes a text safe to display: on one line, of bounded length, and without invisible or
// direction-changing characters. The template escapes HTML.
func sanitizeText(text string) string {
	var b strings.Builder
	length, marks := 0, 0
	for _, r := range text {
		marks++
		if !unicode.Is(unicode.M, r) {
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

// sanitize returns a deep copy of a value in which sanitizeText is applied to every string, including map keys.
// All data from a bundle passes through it before it reaches the page.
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
			if to.Field(i).CanSet() { // unexported fields, as in time.Time, are kept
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

// storeName returns the display name of a kind of store. Rehearsal arms are usually named after their kind; any
// other name is returned unchanged.
func storeName[T ~string](kind T) string {
	names := map[authority.Kind]string{authority.KindLegacy: "Markdown files", authority.KindFile: "JSON journal", authority.KindSQLite: "SQLite",
		authority.KindPostgreSQL: "PostgreSQL", authority.KindNoKV: "NoKV", "all": "all stores", "source": "the original"}
	if name, known := names[authority.Kind(kind)]; known {
		return name
	}
	return string(kind)
}

// storeNameWithArticle returns a store's name for use in a sentence. Product names get no article.
func storeNameWithArticle(kind authority.Kind) string {
	name := storeName(kind)
	if strings.HasSuffix(name, "journal") || strings.IndexFunc(name, unicode.IsLower) == 0 {
		return "the " + name
	}
	return name
}

// codeToWords makes a code readable: stall_exceeded becomes "stall exceeded".
func codeToWords(code string) string { return strings.ReplaceAll(code, "_", " ") }

// writerName returns the display name of whatever made a test write.
func writerName(by string) string {
	switch by {
	case "loopx":
		return "LoopX"
	case "model":
		return "a simulation of LoopX"
	case "commit":
		return "a direct commit"
	}
	return by
}
