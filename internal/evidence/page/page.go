package page

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

var (
	//go:embed page.html.tmpl
	pageText string
	//go:embed page.css
	pageStyle string
)

// templateFuncs are the functions that the templates call.
var templateFuncs = template.FuncMap{"ms": formatMillis, "short": abbreviate, "bytes": formatBytes, "count": formatCount, "clock": formatTime,
	"store": storeName[string], "stores": joinStoreNames, "words": codeToWords, "writer": writerName, "listed": formatList, "met": formatCoverage}

// Render renders the page of a bundle. The output depends only on c.
func Render(c evidence.Contents) ([]byte, error) {
	v, err := buildView(c)
	if err != nil {
		return nil, err
	}
	t, err := template.New("page").Funcs(templateFuncs).Parse(pageText)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = t.Execute(&out, v)
	return out.Bytes(), err
}

// formatMillis formats a duration in a unit that suits its length.
func formatMillis(ms int64) string {
	switch {
	case ms < 1000:
		return strconv.FormatInt(ms, 10) + " ms"
	case ms < 59_950: // above it one decimal would say 60 s
		return strings.TrimSuffix(fmt.Sprintf("%.1f", float64(ms)/1000), ".0") + " s"
	}
	const minute, hour, day = 60_000, 60 * 60_000, 24 * 60 * 60_000
	switch {
	case ms < hour:
		return strings.TrimSuffix(fmt.Sprintf("%d min %d s", max(ms, minute)/minute, max(ms, minute)%minute/1000), " 0 s")
	case ms < 2*day:
		return strings.TrimSuffix(fmt.Sprintf("%d h %d min", ms/hour, ms%hour/minute), " 0 min")
	}
	return strings.TrimSuffix(fmt.Sprintf("%d days %d h", ms/day, ms%day/hour), " 0 h")
}

func formatMicros(us int64) string {
	if us < 1000 {
		return strconv.FormatInt(us, 10) + " µs"
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", float64(us)/1000), ".0") + " ms"
}

// formatBytes formats a size in decimal units.
func formatBytes(n int64) string {
	switch {
	case n < 1000:
		return strconv.FormatInt(n, 10) + " B"
	case n < 1_000_000:
		return fmt.Sprintf("%.1f\u00a0kB", float64(n)/1000)
	}
	return fmt.Sprintf("%.1f\u00a0MB", float64(n)/1_000_000)
}

// formatCursor returns "cursor N", or "" for cursor 0.
func formatCursor(cursor authority.Cursor) string {
	if cursor == 0 {
		return ""
	}
	return "cursor " + cursor.String()
}

// abbreviate returns the first 12 characters of a digest or an identity, or a dash if it is all zeros.
func abbreviate(text fmt.Stringer) string {
	s := text.String()
	if strings.Trim(s, "0") == "" {
		return "–"
	}
	return s[:min(12, len(s))]
}

// formatCoverage formats "N of TOTAL". It caps n at the total, because the checks visit some items more than once.
func formatCoverage(n, of uint64) string { return formatCount(min(n, of)) + " of " + formatCount(of) }

// formatCount formats a count with thin spaces between thousands.
func formatCount(n uint64) string {
	s := strconv.FormatUint(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "\u202f" + s[i:]
	}
	return s
}
