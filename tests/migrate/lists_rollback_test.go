//go:build long

package migrate_test

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Version 0.5 opens the sealed lists, and what it adds to them is no damage.
func TestListsSurviveARollback(t *testing.T) {
	n := newUserNode(t).startWithLockouts()
	n.Kill()
	n.options.Program = broker.Released(t, "e3e72807")
	n.start().expectLockouts()
	n.revoke("pump%202")
	n.banUser("eve")
	n.Kill()

	n.options.Program = ""
	n.start().expectLogin(false, "pump 2", "sec:ond")
	n.expect(0, []string{"bans", "list"}, "mallory", "eve")
}
