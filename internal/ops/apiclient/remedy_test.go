package apiclient

import "testing"

func TestRemedyKeepsTheOperandOfACommand(t *testing.T) {
	const command = ": rocketmqtt bans add client 'probe/readyz'"
	p := Problem{Hint: "send the request to that node" + command}
	if got := p.remedy(); got != "select that node with --console"+command {
		t.Errorf("got %q", got)
	}
}
