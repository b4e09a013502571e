package cluster

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestExamineGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const getBrokerConfig = 26
		p := testkit.StartPeer(t)
		p.On(func(r *remotingtest.Request) bool {
			switch r.Code {
			case getBrokerConfig:
				r.Reply(0, "", nil, []byte("rejectPullConsumerEnable=true\ncoldDataFlowControlEnable=true\n"))
			case testkit.CodePull:
				r.Reply(24, "the consumer's group info not exist, or the pull consumer is rejected by server.", nil, nil)
			default:
				return false
			}
			return true
		})
		client, err := remoting.New(testkit.ClientOptions(t, p.Server.Addr()))
		testutil.Must(t, err)
		defer client.Close()
		for _, need := range []Resources{{Group: PullGroup}, {Group: "G", Cluster: "OtherCluster"}} {
			if found := ExamineGroup(t.Context(), client, need); len(found) > 0 {
				t.Errorf("%+v: %+v", need, found)
			}
		}
		found := ExamineGroup(t.Context(), client, Resources{Group: "G"})
		if len(found) != 2 || found[0].Level != LevelError || !strings.Contains(found[1].Hint, "cgColdReadThreshold") {
			t.Errorf("from the settings: %+v", found)
		}
		found = examinePulls(t.Context(), client, map[string]string{p.Server.Addr(): "t"}, "G", "")
		if !strings.Contains(found[0].Hint, "rejectPullConsumerEnable=false") {
			t.Errorf("from a pull: %+v", found)
		}
	})
}
