package commandcheck

import "strings"

// Commands get values like those that agents write, because a short, plain one survives most faults.

// sentence is in several scripts, and has a combining mark and a character outside the Basic Multilingual Plane.
const sentence = "The cafe\u0301's oven is fixed, 烤箱修好了, печь работает, تم إصلاح الفرن 🥖."

// lengthen returns a line of over 500 characters, which is the most that LoopX lists.
func lengthen(start string) string {
	return start + ": " + strings.Repeat(sentence+" ", 8) + "That is all."
}

// prose is a note, a reason or evidence. LoopX may collapse its white space, as todo update does with a note.
type prose string

// newProse returns a long text with a paragraph, a nested list and a code fence.
func newProse(start string) prose {
	return prose(lengthen(start) + "\n\n- the fuse, a=b\n  - twice\n\n```sh\nmake\ttest\n```\nThe last line.")
}

func (p prose) collapse() string { return strings.Join(strings.Fields(string(p)), " ") }

// repeatFlag returns a flag once for each value.
func repeatFlag(flag string, values []string) (args []string) {
	for _, value := range values {
		args = append(args, flag, value)
	}
	return args
}
