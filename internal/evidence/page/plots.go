package page

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strconv"
	"strings"

	"github.com/go-analyze/charts"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

// plot is a drawing with its legend and the numbers it was drawn from.
type plot struct {
	Title, Unit string
	Drawing     template.HTML // an SVG that this package made
	Description string
	Legend      []legend
	Head        []string
	Rows        [][]string
}

// legend names a curve. Tone is its colour in the style sheet.
type legend struct {
	Name string
	Tone int
}

// seriesColors are the colours of the curves, each readable on white. page.css repeats them.
var seriesColors = []charts.Color{{R: 0x1f, G: 0x5f, B: 0xbf, A: 255}, {R: 0xb3, G: 0x59, B: 0x00, A: 255}, {R: 0x1b, G: 0x7a, B: 0x43, A: 255}, {R: 0x7a, G: 0x3f, B: 0xb0, A: 255}}

// Size of a drawing in SVG units. The font is large because a phone shows the drawing at half size.
const (
	plotWidth, plotHeight = 640, 340
	plotFontSize          = 17
	// plotSteps is the number of intervals of the x axis at which a curve is sampled.
	plotSteps = 48
	// listedPoints is how many points of a curve the table beside it shows.
	listedPoints = 12
)

func (d *rehearsalDetails) addPlots(r *evidence.Rehearsal) error {
	d.Unrated = len(groupByAxes(r.Rates)) == 0
	for _, group := range []struct {
		title  string
		series []evidence.Series
	}{{"Import rate", r.Rates}, {"History growth", r.Growth}} {
		for _, alike := range groupByAxes(group.series) {
			p, err := plotCurves(group.title, alike)
			if err != nil {
				return err
			}
			d.Plots = append(d.Plots, p)
		}
	}
	if len(r.Latencies) > 0 {
		p, err := plotLatencies(r.Latencies)
		if err != nil {
			return err
		}
		d.Plots = append(d.Plots, p)
	}
	return nil
}

// groupByAxes groups the curves that can share a drawing, and drops those with fewer than two points.
func groupByAxes(all []evidence.Series) [][]evidence.Series {
	var groups [][]evidence.Series
	for _, s := range all {
		if len(s.Points) < 2 {
			continue
		}
		at := slices.IndexFunc(groups, func(g []evidence.Series) bool { return g[0].Name == s.Name && g[0].X == s.X && g[0].Y == s.Y })
		if at < 0 {
			groups = append(groups, nil)
			at = len(groups) - 1
		}
		groups[at] = append(groups[at], s)
	}
	return groups
}

func plotCurves(title string, series []evidence.Series) (plot, error) {
	p := plot{Title: title, Unit: series[0].Y + " over " + series[0].X, Head: []string{"store", series[0].X, series[0].Y}}
	from, to := xRange(series)
	step := (to - from) / plotSteps
	lines := make([][]float64, len(series))
	labels := make([]string, plotSteps+1)
	for i := range labels {
		labels[i] = formatNumber(from + float64(i)*step)
		for n, s := range series {
			lines[n] = append(lines[n], interpolate(s.Points, from+float64(i)*step))
		}
	}
	for i, s := range series {
		p.Legend = append(p.Legend, legend{storeName(s.Arm), i % len(seriesColors)})
		first, last := s.Points[0], s.Points[len(s.Points)-1]
		p.Description += fmt.Sprintf("%s: from %s at %s to %s at %s. ", s.Arm, formatNumber(first[1]), formatNumber(first[0]), formatNumber(last[1]), formatNumber(last[0]))
		for _, point := range samplePoints(s.Points) {
			p.Rows = append(p.Rows, []string{storeName(s.Arm), formatNumber(point[0]), formatNumber(point[1])})
		}
	}
	option := charts.NewLineChartOptionWithData(lines)
	option.Theme, option.Legend.Show, option.ValueFormatter = chartTheme(), charts.Ptr(false), formatNumber
	option.XAxis.Labels, option.XAxis.LabelCount = labels, 5
	option.XAxis.LabelFontStyle.FontSize, option.LineStrokeWidth = plotFontSize, 3
	option.XAxis.BoundaryGap = charts.Ptr(false)
	option.YAxis[0].LabelFontStyle.FontSize, option.YAxis[0].Min, option.YAxis[0].LabelCount = plotFontSize, charts.Ptr(0.0), 5
	option.Symbol = charts.Symbol{Shape: charts.SymbolNone}
	painter := newPainter(plotHeight)
	if err := painter.LineChart(option); err != nil {
		return p, fmt.Errorf("plot %s: %w", title, err)
	}
	return p, p.setDrawing(painter)
}

// labelPadding is non-breaking space that keeps a label off the axis when the browser's font is wider than the
// chart library assumes.
const labelPadding = "\u00a0\u00a0\u00a0\u00a0"

// truncateLabel shortens a name to fit an axis. The table beside the plot has the full name.
func truncateLabel(name string) string {
	const room = 24
	if letters := []rune(name); len(letters) > room {
		return string(letters[:room-1]) + "…"
	}
	return name
}

// plotLatencies draws a bar chart with one group for each operation and one bar for each arm. Its table has every
// percentile.
func plotLatencies(all []evidence.Latency) (plot, error) {
	p := plot{Title: "Commit latency", Unit: "milliseconds; 95 of 100 were no longer", Head: []string{"operation and store", "count", "50 %", "95 %", "99 %", "longest"}}
	var arms, operations []string
	for _, l := range all {
		if !slices.Contains(arms, l.Arm) {
			p.Legend = append(p.Legend, legend{storeName(l.Arm), len(arms) % len(seriesColors)})
			arms = append(arms, l.Arm)
		}
		if !slices.Contains(operations, l.Operation) {
			operations = append(operations, l.Operation)
		}
		p.Rows = append(p.Rows, []string{codeToWords(l.Operation) + " " + storeName(l.Arm), formatCount(l.Count), formatMicros(l.P50Micros), formatMicros(l.P95Micros), formatMicros(l.P99Micros), formatMicros(l.MaxMicros)})
		p.Description += fmt.Sprintf("%s on %s: half within %s, 99 of 100 within %s. ", l.Operation, l.Arm, formatMicros(l.P50Micros), formatMicros(l.P99Micros))
	}
	values, labels := make([][]float64, len(arms)), make([]string, len(operations))
	for i := range arms {
		values[i] = make([]float64, len(operations))
	}
	for i, operation := range operations {
		labels[i] = truncateLabel(codeToWords(operation)) + labelPadding
	}
	for _, l := range all {
		values[slices.Index(arms, l.Arm)][slices.Index(operations, l.Operation)] = float64(l.P95Micros) / 1000
	}
	option := charts.NewBarChartOptionWithData(values)
	option.Theme, option.Legend.Show, option.ValueFormatter, option.Horizontal = chartTheme(), charts.Ptr(false), formatNumber, true
	option.CategoryAxis.Labels, option.CategoryAxis.LabelCount = labels, len(labels)
	option.CategoryAxis.LabelFontStyle.FontSize = plotFontSize - 3
	option.ValueAxis[0].LabelFontStyle.FontSize, option.ValueAxis[0].LabelCount = plotFontSize, 5
	painter := newPainter(max(plotHeight, 60+len(operations)*(20+9*len(arms))))
	if err := painter.BarChart(option); err != nil {
		return p, fmt.Errorf("plot of latencies: %w", err)
	}
	return p, p.setDrawing(painter)
}

func newPainter(height int) *charts.Painter {
	return charts.NewPainter(charts.PainterOptions{OutputFormat: charts.ChartOutputSVG, Width: plotWidth, Height: height})
}

func chartTheme() charts.ColorPalette {
	ink := charts.Color{R: 0x33, G: 0x3b, B: 0x47, A: 255}
	return charts.MakeTheme(charts.ThemeOption{AxisStrokeColor: ink, TextColor: ink, TextColorXAxis: ink, TextColorYAxis: ink,
		AxisSplitLineColor: charts.Color{R: 0xd8, G: 0xdd, B: 0xe6, A: 255}, BackgroundColor: charts.Color{R: 255, G: 255, B: 255, A: 255}, SeriesColors: seriesColors})
}

// setDrawing stores the painter's SVG in the plot. The SVG is hidden from screen readers, which get the plot's
// description instead.
func (p *plot) setDrawing(painter *charts.Painter) error {
	text, err := painter.Bytes()
	if err != nil {
		return fmt.Errorf("plot %s: %w", p.Title, err)
	}
	svg := strings.Replace(string(text), "<svg ", `<svg aria-hidden="true" focusable="false" `, 1)
	p.Drawing = template.HTML(strings.ReplaceAll(svg, ` xmlns:xlink="http://www.w3.org/1999/xlink"`, "")) // #nosec G203 -- made of numbers and escaped labels by the library
	return nil
}

func xRange(series []evidence.Series) (from, to float64) {
	from, to = series[0].Points[0][0], series[0].Points[0][0]
	for _, s := range series {
		for _, p := range s.Points {
			from, to = min(from, p[0]), max(to, p[0])
		}
	}
	if from == to {
		to++
	}
	return from, to
}

// interpolate returns the curve's value at x by linear interpolation, or the chart library's null value outside
// its range.
func interpolate(points [][2]float64, x float64) float64 {
	points = slices.SortedStableFunc(slices.Values(points), func(a, b [2]float64) int { return cmp.Compare(a[0], b[0]) })
	const slack = 1e-9
	for i := 1; i < len(points); i++ {
		a, b := points[i-1], points[i]
		if x < a[0]-slack || x > b[0]+slack {
			continue
		}
		if b[0] == a[0] {
			return b[1]
		}
		return a[1] + (b[1]-a[1])*(x-a[0])/(b[0]-a[0])
	}
	return charts.GetNullValue()
}

// samplePoints returns at most listedPoints evenly spaced points, including the first and the last.
func samplePoints(points [][2]float64) [][2]float64 {
	if len(points) <= listedPoints {
		return points
	}
	var some [][2]float64
	for i := range listedPoints {
		some = append(some, points[i*(len(points)-1)/(listedPoints-1)])
	}
	return some
}

// formatNumber formats a value briefly, as in 12.3k or 3.4M.
func formatNumber(f float64) string {
	for _, unit := range []struct {
		of   float64
		name string
	}{{1e9, "G"}, {1e6, "M"}, {1e4, "k"}} {
		if f >= unit.of {
			of := unit.of
			if unit.name == "k" {
				of = 1e3
			}
			return strings.TrimSuffix(strconv.FormatFloat(f/of, 'f', 1, 64), ".0") + unit.name
		}
	}
	if f == float64(int64(f)) || f >= 100 {
		return strconv.FormatFloat(f, 'f', 0, 64)
	}
	return strings.TrimSuffix(strconv.FormatFloat(f, 'f', 1, 64), ".0")
}
