package remoting

// Request codes (class RequestCode).
const (
	codePullMessage    int32 = 11
	codeQueryOffset    int32 = 14
	codeUpdateOffset   int32 = 15
	codeCreateTopic    int32 = 17
	codeAllTopicConfig int32 = 21
	codeBrokerConfig   int32 = 26
	codeBrokerRuntime  int32 = 28
	codeSearchOffset   int32 = 29
	codeMaxOffset      int32 = 30
	codeMinOffset      int32 = 31
	codeHeartbeat      int32 = 34
	codeConsumerList   int32 = 38
	codeAllOffsets     int32 = 43
	codeGetKV          int32 = 101
	codeRoute          int32 = 105
	codeClusterInfo    int32 = 106
	codeTopicNames     int32 = 206
	codeConsumeStats   int32 = 208
	codeListKV         int32 = 219
	codeSendMessageV2  int32 = 310
	codeSendBatch      int32 = 320
	codeTopicConfig    int32 = 351 // since 5.0
)

// Response codes (classes RemotingSysResponseCode and ResponseCode).
const (
	CodeSuccess             int32 = 0
	CodeSystemError         int32 = 1
	CodeSystemBusy          int32 = 2
	CodeNotSupported        int32 = 3 // the peer does not support the request code
	CodeMessageIllegal      int32 = 13
	CodeServiceNotAvailable int32 = 14
	// denied by the permissions (perm) of the broker or topic, or by access control
	CodeNoPermission      int32 = 16
	CodeTopicNotExist     int32 = 17
	CodeQueryNotFound     int32 = 22
	CodeNoSubscription    int32 = 24 // for this client, caused only by rejectPullConsumerEnable
	CodeGroupNotExist     int32 = 26
	CodeInvalidParameter  int32 = 29 // the queue ID is out of range for the topic
	CodeFlowControl       int32 = 215
	CodeNotLeaderForQueue int32 = 501  // only for static topics
	CodeGoAway            int32 = 1500 // the peer is shutting down
	CodeLMQQuotaExceeded  int32 = 2017 // since 5.5
)

// Bits of the flag field in a header (class RemotingCommand).
const (
	flagResponse int32 = 1 << 0
	flagOneway   int32 = 1 << 1
)

// The language and version that this client reports. The version is an ordinal of class MQVersion
// (212+20*minor+2*patch+1 in 4.x), and affects how peers respond. Name servers respond in standard
// JSON to clients of V4_9_4 or later. A broker that is shutting down responds with GO_AWAY to
// clients later than V5_3_1, instead of not responding at all.
const (
	languageGo     = 9   // class LanguageCode
	versionOrdinal = 493 // V5_4_0
)
