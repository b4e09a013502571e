package doctor

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func TestUnusableChannelIsOnlyAWarning(t *testing.T) {
	for _, fine := range []*admin.Overview{nil, {}, {Cluster: &admin.ClusterTotals{}}} {
		if found := examineCluster(fine); found != nil {
			t.Errorf("unexpected findings: %v", found)
		}
	}

	found := examineCluster(&admin.Overview{Cluster: &admin.ClusterTotals{Error: "the account lacks Pub; grant it"}})
	if len(found) != 1 || found[0].Level != Doubtful || found[0].Hint != "grant it" {
		t.Errorf("want one warning with the remedy, got %v", found)
	}
}
