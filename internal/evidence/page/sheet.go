package page

import (
	"bytes"
	_ "embed"
	"html/template"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

//go:embed sheet.html.tmpl
var sheetText string

// Sheet is a page of results that belong to no bundle: a summary, tables, and bar charts after the first table. It
// looks like a bundle's page, and is self-contained too.
type Sheet struct {
	Title          string
	Badge          string // the result in a word
	Good, Bad      bool   // colour of the badge; if neither is set, the reader must judge
	Summary, About string
	Tables         []SheetTable
	Bars           []Bars
	Footer         string
	// Tones maps the text of a cell to its colour class: "yes" for good, "no" for bad, "so" for undecided.
	Tones map[string]string
}

// SheetTable is a table. The first cell of a row names it.
type SheetTable struct {
	Title, Caption string
	Head           []string
	Rows           [][]string
}

// Bars compares latencies. Each arm has a colour; there are at most four.
type Bars struct {
	Title     string
	Latencies []evidence.Latency
}

// Render makes the page.
func (s Sheet) Render() ([]byte, error) {
	v := struct {
		Sheet
		Kind  severity
		Style style
		Plots []plot
	}{Sheet: sanitize(s), Kind: needsReview, Style: style(pageStyle)}
	switch {
	case s.Good:
		v.Kind = good
	case s.Bad:
		v.Kind = bad
	}
	for _, b := range v.Bars {
		p, err := plotLatencies(b.Latencies)
		if err != nil {
			return nil, err
		}
		p.Title = b.Title
		v.Plots = append(v.Plots, p)
	}
	t, err := template.New("bundle").Funcs(templateFuncs).Parse(pageText)
	if err != nil {
		return nil, err
	}
	if t, err = t.New("sheet").Parse(sheetText); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = t.Execute(&out, v)
	return out.Bytes(), err
}
