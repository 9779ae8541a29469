package markdown

import (
	"slices"
	"strings"
)

const regionMarkerPrefix = "<!-- loopx:todo-region-v0 "

// WithTodosOf returns the prose of state around the Todo sections of saved. It first removes the sections' markers,
// since a truncation can leave one without its end.
func WithTodosOf(state, saved []byte) []byte {
	var unmarked []byte
	for line := range strings.Lines(string(state)) {
		if !strings.HasPrefix(line, regionMarkerPrefix) && !strings.HasPrefix(line, "<!-- loopx:todo-section-") {
			unmarked = append(unmarked, line...)
		}
	}
	return replaceTodoSections(unmarked, listTodoSections(saved))
}

func listTodoSections(state []byte) []Block {
	blocks, _ := Parse(state).Blocks() // a file that cannot be parsed has none
	return slices.DeleteFunc(blocks, func(b Block) bool { return b.Todos == RoleUnknown })
}

func isUnmarked(section Block) bool { return !strings.Contains(section.Text, regionMarkerPrefix) }

// replaceTodoSections returns a file that cannot be parsed as it is.
func replaceTodoSections(state []byte, sections []Block) (replaced []byte) {
	blocks, err := Parse(state).Blocks()
	if err != nil {
		return state
	}
	for _, section := range sections {
		section.Text = string(WithLineEndsOf(state, []byte(section.Text)))
		blocks = putTodoSection(blocks, section)
	}
	for i, b := range blocks {
		replaced = append(replaced, b.Text...)
		if i+1 < len(blocks) && !strings.HasSuffix(b.Text, "\n") {
			replaced = append(replaced, WithLineEndsOf(state, []byte("\n"))...)
		}
	}
	return replaced
}

// putTodoSection replaces the section of the same role, or follows the last Todo section.
func putTodoSection(blocks []Block, section Block) []Block {
	at := len(blocks)
	for i, b := range blocks {
		if b.Todos == section.Todos {
			blocks[i] = section
			return blocks
		}
		if b.Todos != RoleUnknown {
			at = i + 1
		}
	}
	return slices.Insert(blocks, at, section)
}
