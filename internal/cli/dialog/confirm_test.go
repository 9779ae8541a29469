package dialog

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
)

func TestQuestionOfTheHookSaysWhatItDoes(t *testing.T) {
	assert.Equal(t, "Install the hook", chooseImperative("hook", cmdline.New("hook")))
	assert.Equal(t, "Remove the hook", chooseImperative("hook", cmdline.New("hook", cmdline.On("remove"))))
}
