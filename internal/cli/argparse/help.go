package argparse

import (
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Task is a group of commands with a common purpose, for the help.
type Task struct {
	Title string
	// Commands are the names of the commands. If Brief is set, they are listed without their summaries.
	Commands []string
	Brief    bool
	Example  string // without the program's name
}

// Overview returns the help of the whole program: its commands, grouped by task.
func Overview(program Command, tasks []Task) string {
	var b strings.Builder
	b.WriteString(program.Summary + "\n" + program.Text + "\n")
	for _, task := range tasks {
		if task.Brief {
			writeTwoColumns(&b, "", 20, task.Title, strings.Join(task.Commands, ", "))
			continue
		}
		if task.Example == "" {
			fmt.Fprintf(&b, "\n%s\n", task.Title)
		} else {
			fmt.Fprintf(&b, "\n%-19s %s %s\n", task.Title, program.Name, task.Example)
		}
		for _, name := range task.Commands {
			writeTwoColumns(&b, "  ", 14, name, program.findCommand(name).Summary)
		}
	}
	b.WriteString("\nCOMMAND --help explains a command")
	if program.findCommand(flagsCommand) != nil {
		b.WriteString(", flags lists what goes with every command")
	}
	b.WriteString(".\n")
	return b.String()
}

// Flags returns text, followed by the help of the global flags.
func Flags(program Command, text string) string {
	var b strings.Builder
	b.WriteString(text + "\n\n")
	writeFlagList(&b, program.Flags)
	return b.String()
}

// Help returns the help of the command at path.
func Help(program Command, path []string) string {
	command := &program
	for _, name := range path {
		command = command.findCommand(name)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n", human.Wrap(strings.Join(path, " ")+": "+command.Summary, human.Width))
	usage := strings.Join(append([]string{program.Name}, path...), " ")
	if command.Arguments != "" {
		usage += " " + command.Arguments
	}
	if len(command.Flags) > 0 {
		usage += " [flags]"
	}
	fmt.Fprintf(&b, "  usage    %s\n", usage)
	if command.Example != "" {
		b.WriteString(wrapExample("  example  "+program.Name+" "+command.Example) + "\n")
	}
	if command.Text != "" {
		fmt.Fprintf(&b, "\n%s\n", wrapParagraphs(command.Text))
	}
	if len(command.Commands)+len(command.Flags) > 0 {
		b.WriteByte('\n')
	}
	for _, sub := range command.Commands {
		writeTwoColumns(&b, "  ", 17, sub.Name, sub.Summary)
	}
	writeFlagList(&b, command.Flags)
	if program.findCommand(flagsCommand) != nil {
		fmt.Fprintf(&b, "\n%s flags lists those that go with every command.\n", program.Name)
	}
	return b.String()
}

// flagsCommand is the help topic that lists the global flags, in a program that has many.
const flagsCommand = "flags"

// wrapExample breaks an example that is wider than the screen before its last flag, with a backslash for the
// shell.
func wrapExample(line string) string {
	if at := strings.LastIndex(line, " --"); len(line) > human.Width && at > 0 {
		return line[:at] + " \\\n             " + line[at:]
	}
	return line
}

// wrapParagraphs wraps text to the width of the screen. A line that begins with a space is left unchanged.
func wrapParagraphs(text string) string {
	var wrapped []string
	prose := ""
	for _, line := range append(strings.Split(text, "\n"), " ") {
		if !strings.HasPrefix(line, " ") {
			prose += " " + line
			continue
		}
		if prose != "" {
			wrapped = append(wrapped, human.Wrap(prose, human.Width))
		}
		prose = ""
		wrapped = append(wrapped, line)
	}
	return strings.TrimRight(strings.Join(wrapped, "\n"), " \n")
}

// writeFlagList writes the help of each flag. Flags that a preview prints are only named, because nobody
// types them.
func writeFlagList(b *strings.Builder, all []Flag) {
	var printed []string
	for _, f := range all {
		if f.Printed {
			printed = append(printed, "--"+f.Name)
			continue
		}
		summary := f.Summary
		if f.Default != "" {
			summary += " (default " + f.Default + ")"
		}
		writeTwoColumns(b, "  ", 22, strings.TrimSpace("--"+f.Name+" "+f.Value), strings.TrimSpace(summary))
	}
	if len(printed) > 0 {
		b.WriteString("\n" + human.Wrap("A preview prints the command that executes it, with "+strings.Join(printed, ", ")+".", human.Width) + "\n")
	}
}

// writeTwoColumns writes a name and, beside it, a text that is wrapped to the width of the screen.
func writeTwoColumns(b *strings.Builder, margin string, width int, name, text string) {
	at := len(margin) + width
	lines := strings.Split(human.Wrap(text, human.Width-at), "\n")
	if len(name) >= width { // a long name pushes the text to the right, or onto the next line
		if len(name)+2+len(lines[0]) <= human.Width-len(margin) && len(lines) == 1 {
			fmt.Fprintf(b, "%s%s  %s\n", margin, name, lines[0])
			return
		}
		fmt.Fprintf(b, "%s%s\n", margin, name)
		name, lines = "", append([]string{}, lines...)
	}
	for i, line := range lines {
		if i > 0 {
			name = ""
		}
		b.WriteString(strings.TrimRight(fmt.Sprintf("%s%-*s%s", margin, width, name, line), " ") + "\n")
	}
}
