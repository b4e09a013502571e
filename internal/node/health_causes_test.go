package node

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// The error of a reload can quote a conf file, which other nodes must not see.
func TestCauseOfFailedReloadIsPrivate(t *testing.T) {
	n := &Node{cfg: &config.Config{}, auth: &authenticators{}, control: Control{ReloadError: new(atomic.Pointer[error])}}
	n.control.ReloadError.Store(new(errors.New("line 1: SECRET\nline 2")))
	p := n.configurationProblems()[0]
	shared := p.WithoutPrivateCause().Text
	if strings.Contains(shared, "SECRET") || p.Text != shared+": line 1: SECRET line 2" {
		t.Errorf("the text is %q, and other nodes get %q", p.Text, shared)
	}
}
