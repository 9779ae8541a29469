package markdown

// Block is a run of whole lines of a state file: its front matter, a Todo section, a section of prose,
// or the prose before the first heading or after a Todo section.
type Block struct {
	Text        string
	FrontMatter bool
	Heading     string // without "## "; empty if the block does not begin with a heading
	Todos       Role   // the role of a section that Display replaces; otherwise RoleUnknown
}

// Blocks splits the file into blocks that, concatenated, equal the file. A heading inside a code fence or
// a comment does not start a block, and a marked Todo section may hold any line. The error is a *SyntaxError.
func (d *Document) Blocks() (blocks []Block, err error) {
	regions, err := d.findRegionsByMarkers()
	if err != nil {
		return nil, err
	}
	isHeading := func(i int) bool { return d.isVisible(Later, i) && hasPrefix(d.lineText(i), "## ") }
	var end int
	for start := 0; start < len(d.lines); start = end {
		b := Block{FrontMatter: d.kinds[start] == kindFrontMatter, Todos: RoleUnknown}
		if isHeading(start) {
			b.Heading = strip(d.lineText(start)[3:])
		}
		if len(regions) > 0 && regions[0].start == start {
			b.Todos, end, regions = regions[0].role, regions[0].end, regions[1:]
		} else {
			for end = start + 1; end < len(d.lines) && !isHeading(end) && b.FrontMatter == (d.kinds[end] == kindFrontMatter); {
				end++
			}
		}
		b.Text = string(d.src[d.lines[start].start:d.lines[end-1].next])
		blocks = append(blocks, b)
	}
	return blocks, nil
}
