package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Each problem is logged once when it begins and once when it is resolved. Error responses are
// classified by the fix that they need.
func TestProblems(t *testing.T) { synctest.Test(t, testProblems) }

func testProblems(t *testing.T) {
	out := &testutil.LogBuffer{}
	tr := health.NewTracker(slog.New(slog.NewTextHandler(out, nil)))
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
		{
			remoting.ResponseError{
				Code: 16, Request: 26, Remark: "User:u has no permission to access Cluster:c from 127.0.0.1, no matched policies.",
			}, []string{"right=Get", "resource=Cluster:c", "-r 'Cluster:*' -a Get"},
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
		ObserveError(tr, &tt.e)
		ObserveError(tr, &tt.e)
		if n := out.Count("\n") - before; n != min(len(tt.want), 1) || (!out.HasLine(tt.want...) && n > 0) {
			t.Errorf("%v: %d lines, want one with %v\n%s", &tt.e, n, tt.want, out.String())
		}
	}
	if n := len(tr.Public()); n != 8 {
		t.Errorf("got %d problems, want 8: %q", n, health.Lines(tr.Public()))
	}
	for i := range 100 { // Clients control the topic names that get denied.
		ObserveError(tr, &remoting.ResponseError{
			Code: 16, Request: 17, Addr: "b:1",
			Remark: fmt.Sprintf("User:u has no permission to access Topic:t%d from ::1, no matched policies.", i),
		})
	}
	if n := out.Count("right="); n != 20 {
		t.Errorf("%d lines about missing permissions", n)
	}
	testutil.WaitUntil(time.Now().Add(time.Hour))
	expireProblems(tr, []string{"b:1"})
	if len(tr.Public()) != 0 || !out.HasLine("accepting messages again", "address=b:1") {
		t.Errorf("an hour later: %q\n%s", health.Lines(tr.Public()), out.String())
	}
}

// A problem would flap if it expired before this package can observe it again.
func TestProblemsOutlastTheirObservations(t *testing.T) {
	for kind, least := range map[*health.Kind]time.Duration{
		health.RocketMQLessDurable:       MaxWriteTimeout,
		health.RocketMQMessagesStranded:  3 * strandedRetry,
		health.RocketMQPermissionMissing: 3 * deniedBackoff,
	} {
		if kind.TTL < least {
			t.Errorf("%s expires after %v, want at least %v", kind.Name, kind.TTL, least)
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
		out := &testutil.LogBuffer{}
		s := newCluster(t, p.Server.Addr(), Options{Problems: health.NewTracker(slog.New(slog.NewTextHandler(out, nil)))})
		s.noteNameServers(remoting.ClusterInfo{}, nil)
		s.noteNameServers(remoting.ClusterInfo{}, nil)
		if n := out.Count("no broker is registered"); n != 1 {
			t.Errorf("%d lines:\n%s", n, out.String())
		}
		testutil.Must(t, s.FetchBrokers(context.Background()))
		if !out.HasLine("a broker is registered") || len(s.opts.Problems.Public()) != 0 {
			t.Errorf("after a broker registered: %s", out.String())
		}
	})
}
