package markdown

import "github.com/loopx-project/loopx-migrate/internal/canonical"

// NormalizeField returns the value that LoopX stores when it is given this one for a field of a Todo: with white space
// collapsed, codes in lower case, and lists without duplicates. Both values are canonical JSON. It returns nil if
// Markdown has no such field, or if LoopX would ignore the value or one of its items.
func NormalizeField(key string, value []byte) []byte {
	f := fieldOf(Later, key)
	if key == "text" {
		f = &field{read: readText}
	}
	if f == nil {
		return nil
	}
	for item := range canonical.Elements(value) {
		if f.normalize(canonical.List(item)) == nil {
			return nil
		}
	}
	return f.normalize(value)
}

// normalize writes a value as a token and reads it back. It returns nil if either fails.
func (f *field) normalize(value []byte) []byte {
	write := f.write
	if write == nil {
		write = writeString
	}
	token, ok := write(value)
	if !ok {
		return nil
	}
	return f.read(collapseSpaces(token))
}
