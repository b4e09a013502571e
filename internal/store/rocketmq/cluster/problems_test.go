package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Each problem is logged once when it begins and once when it is resolved. Error responses are
// classified by the fix that they need.
func TestProblems(t *testing.T) {
	out := &testkit.LogBuffer{}
	tr := NewProblems(slog.New(slog.NewTextHandler(out, nil)))
	now := time.Now()
	tr.now = func() time.Time { return now }
	for _, tt := range []struct {
		e    remoting.ResponseError
		want []string
	}{
		{
			remoting.ResponseError{
				Code: 14,
				Remark: "service not available now. It may be caused by one of the following reasons: the broker's disk is " +
					"full [CL:  0.91 CQ:  0.91 INDEX:  0.91], messages are put to the slave, message store has been shut down, etc.",
			}, []string{"its disk is full", "address=b:1", "fileReservedTime"},
		},
		{
			remoting.ResponseError{
				Code: 16, Request: 30, Remark: "User:u has no permission to access Topic:t from 127.0.0.1, no matched policies.",
			}, []string{"right=Get", "resource=Topic:t", "mqadmin updateAcl"},
		},
		{
			remoting.ResponseError{
				Code: 16, Request: 17, Remark: "User:u has no permission to access Topic:t from 127.0.0.1, no matched policies.",
			}, []string{"right=Create", "resource=Topic:t"},
		},
		{
			remoting.ResponseError{
				Code: 16, Request: 11, Remark: "User:u has no permission to access Group:g from 127.0.0.1, the decision is deny.",
			}, []string{"right=Sub", "resource=Group:g"},
		},
		{remoting.ResponseError{Code: 16, Remark: "check signature failed."}, []string{"does not accept the account", "rocketmqSecretKey"}},
		{
			remoting.ResponseError{
				Code: 1, Request: 310,
				Remark: "org.apache.rocketmq.acl.common.AclException: No default permission for topic:t, " +
					"org.apache.rocketmq.acl.plain.PlainPermissionManager.checkPerm(PlainPermissionManager.java:605)",
			}, []string{"right=PUB", "resource=topic:t", "plain_acl.yml"},
		},
		{
			remoting.ResponseError{
				Code: 1, Request: 17,
				Remark: "org.apache.rocketmq.acl.common.AclException: Need admin permission for request code=17, " +
					"but accessKey=u is not, org.apache",
			}, []string{"right=admin", "admin: true"},
		},
		{remoting.ResponseError{Code: 16, Remark: "the broker[10.0.0.1] sending message is forbidden"}, nil},
		{remoting.ResponseError{Code: 17, Remark: "topic[t] not exist"}, nil},
	} {
		tt.e.Addr = "b:1"
		before := out.Count("\n")
		tr.ObserveError(&tt.e)
		tr.ObserveError(&tt.e)
		if n := out.Count("\n") - before; n != min(len(tt.want), 1) || (!out.HasLine(tt.want...) && n > 0) {
			t.Errorf("%v: %d lines, want one with %v\n%s", &tt.e, n, tt.want, out.String())
		}
	}
	if n := len(tr.Lines()); n != 7 {
		t.Errorf("got %d problems, want 7: %q", n, tr.Lines())
	}
	for i := range 100 { // Clients control the topic names that get denied.
		tr.ObserveError(&remoting.ResponseError{
			Code: 16, Request: 17, Addr: "b:1",
			Remark: fmt.Sprintf("User:u has no permission to access Topic:t%d from ::1, no matched policies.", i),
		})
	}
	if n := out.Count("right="); n != maxProblemsPerCause {
		t.Errorf("%d lines about missing permissions", n)
	}
	now = now.Add(time.Hour)
	tr.resolveOld(map[string]bool{"b:1": true})
	if len(tr.Lines()) != 0 || !out.HasLine("accepting messages again", "address=b:1") {
		t.Errorf("an hour later: %q\n%s", tr.Lines(), out.String())
	}
}

// The log message of every cause must fit in 80 characters.
func TestCauseMessagesAreShort(t *testing.T) {
	for c := noNamesrv; c <= typeNotNormal; c++ {
		if a := c.info(); a.text == "" || len(a.text) > 80 || len(a.resolved) > 80 {
			t.Errorf("%d: %+v", c, a)
		}
	}
}

// Brokers report their clock as a boot time plus an uptime.
func TestClockOf(t *testing.T) {
	boot := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for runtime, want := range map[string]time.Duration{
		"[ 0 days, 0 hours, 0 minutes, 0 seconds ]":        0,
		"[ 1 days, 2 hours, 3 minutes, 4 seconds ]":        26*time.Hour + 3*time.Minute + 4*time.Second,
		"[ 1,234 days, 23 hours, 59 minutes, 59 seconds ]": 1235*24*time.Hour - time.Second,
		"forever": -1,
	} {
		got, err := clockOf(map[string]string{"bootTimestamp": "1767323045000", "runtime": runtime})
		if (want < 0 && err == nil) || (want >= 0 && !got.Equal(boot.Add(want))) {
			t.Errorf("%s: %v, %v", runtime, got, err)
		}
	}
}

// If the name servers list no broker, the node logs the problem once, and logs again when a broker
// registers.
func TestNoBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		out := &testkit.LogBuffer{}
		s := newCluster(t, p.Server.Addr(), Options{Problems: NewProblems(slog.New(slog.NewTextHandler(out, nil)))})
		s.noteNameServers(remoting.ClusterInfo{}, nil)
		s.noteNameServers(remoting.ClusterInfo{}, nil)
		if n := out.Count("no broker is registered"); n != 1 {
			t.Errorf("%d lines:\n%s", n, out.String())
		}
		testutil.Must(t, s.FetchBrokers(context.Background()))
		if !out.HasLine("a broker is registered") || len(s.opts.Problems.Lines()) != 0 {
			t.Errorf("after a broker registered: %s", out.String())
		}
	})
}
