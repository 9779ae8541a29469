package human

import (
	"regexp"
	"strings"
)

var commandOnGoal = regexp.MustCompile("\\S*`loopx[^`\n]* --(goal-id[= ]|all --to )[^`\n]*`\\S*")

// splitWords splits text at spaces, except in a quoted command on one or all Goals, which is meant to be pasted.
func splitWords(text string) (words []string) {
	at := 0
	for _, command := range commandOnGoal.FindAllStringIndex(text, -1) {
		words = append(words, strings.Fields(text[at:command[0]])...)
		words = append(words, text[command[0]:command[1]])
		at = command[1]
	}
	return append(words, strings.Fields(text[at:])...)
}
