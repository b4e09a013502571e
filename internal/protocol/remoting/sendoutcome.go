package remoting

import "strings"

// SendOutcome classifies an error response to a send by what happened to the messages.
type SendOutcome uint8

// The outcomes of a failed send. After Unexplained and MaybeAppended, the messages may be in the
// log, so a sender that retries must mark them as possible duplicates. After any other outcome,
// none of the messages are in the log.
const (
	// The cause is unknown. It may be permanent, and may concern only one message in a batch.
	Unexplained SendOutcome = iota
	// All, some or none of the messages are in the log. A retry may succeed.
	MaybeAppended
	Busy           // the broker is overloaded
	Unavailable    // the broker is not accepting messages right now
	Forbidden      // denied by access control or by the topic's permissions
	NoQueue        // the broker has no such topic or queue
	TooLarge       // a message or the entire request is too large
	MessageRefused // the topic does not accept one of the messages
	// The quota for light message queues (LMQs) is exhausted. The broker would accept the message
	// if it named no LMQ.
	LMQQuotaExceeded
)

// sendErrors lists every error response to a send in RocketMQ 4.9.7 to 5.5.0. The first matching
// row applies. All other responses are a SendStatus, which means that the messages are in the log.
//
// Remarks are matched by prefix, because the rest of a remark can contain names that clients have
// chosen.
var sendErrors = [...]struct {
	code    int32
	remark  string // prefix of the remark; "" matches any
	outcome SendOutcome
}{
	// NettyRemotingAbstract.processRequestCommand returns [REJECTREQUEST] and [OVERLOAD] before the
	// request is assigned to a thread. BrokerFastFailure returns [TIMEOUT_CLEAN_QUEUE] and
	// [PCBUSY_CLEAN_QUEUE] when it removes the request from the queue.
	//
	// OS_PAGE_CACHE_BUSY has code 1 up to 5.1, and code 2 in later versions. Most brokers return it
	// before appending (DefaultMessageStore.checkStoreStatus in 4.9,
	// HookUtils.checkBeforePutMessage in 5.x). DLedgerCommitLog also returns it after appending
	// part of a batch and, in 4.9, when the leader has appended everything but no quorum has
	// acknowledged it.
	{CodeSystemBusy, "[PC_SYNCHRONIZED]", MaybeAppended},
	{CodeSystemError, "[PC_SYNCHRONIZED]", MaybeAppended},
	{CodeSystemBusy, "", Busy},
	{CodeFlowControl, "", Busy}, // returned by RocketMQ proxies

	// SERVICE_NOT_AVAILABLE means that the disk is full, the store is shut down, or the broker is a
	// slave. Brokers check this before appending, and DLedger also returns NOT_LEADER and DISK_FULL
	// only before appending.
	{CodeServiceNotAvailable, "", Unavailable},
	// NettyRemotingAbstract, since 5.3.2: the broker is shutting down
	{CodeGoAway, "", Unavailable},
	// SendMessageProcessor.preSend: startAcceptSendRequestTimeStamp
	{CodeSystemError, "broker unable to service, until ", Unavailable},
	// CommitLog: no file to append to
	{CodeSystemError, "create mapped file failed", Unavailable},
	{CodeMessageIllegal, typeUnspecified, Unavailable}, // see IsTypeUnspecified

	// IN_SYNC_REPLICAS_NOT_ENOUGH exists since 5.0. CommitLog returns it before appending, but
	// DLedgerCommitLog returns it afterward (WAIT_QUORUM_ACK_TIMEOUT).
	{CodeSystemError, "in-sync replicas not enough", MaybeAppended},
	// UNKNOWN_ERROR means that a file write failed, the store timed out
	// (DefaultMessageStore.waitForPutResult), or a DLedger leader lost its term after appending
	// (TERM_CHANGED).
	{CodeSystemError, "UNKNOWN_ERROR", MaybeAppended},
	{CodeSystemError, "store putMessage return null", MaybeAppended},

	// Access control in 5.x responds with NO_PERMISSION, whereas PlainPermissionManager in 4.9 to
	// 5.2 throws an exception. Both run before any other processing. NO_PERMISSION is also used for
	// brokerPermission and for topics that do not allow sends
	// (AbstractSendMessageProcessor.msgCheck).
	{CodeNoPermission, "", Forbidden},
	{CodeSystemError, "org.apache.rocketmq.acl.common.AclException", Forbidden},

	// AbstractSendMessageProcessor.msgCheck uses code 1 up to 5.1, and code 29 in later versions.
	{CodeTopicNotExist, "", NoQueue},
	{CodeInvalidParameter, "", NoQueue},
	{CodeSystemError, "request queueId[", NoQueue},
	{CodeSystemError, "The specified topic", NoQueue}, // TopicValidator
	// TopicQueueMappingManager: the queue of a static topic is on another broker
	{CodeNotLeaderForQueue, "", NoQueue},

	// MESSAGE_ILLEGAL and PROPERTIES_SIZE_EXCEEDED share a remark, whose prefix is the same in all
	// versions. Other errors use the same code with a different remark, for example for a message
	// without KEYS on a topic with cleanup.policy=COMPACTION. A batch larger than maxMessageSize
	// gets code 13 in 4.9 (DefaultMessageStore.checkMessages). In later versions, the encoder
	// throws an exception (MessageExtEncoder, DLedgerCommitLog.MessageSerializer).
	{CodeMessageIllegal, "the message is illegal, maybe msg body or properties length", TooLarge},
	{CodeMessageIllegal, "", MessageRefused},
	{CodeSystemError, "java.lang.RuntimeException: message body size exceeded", TooLarge},
	{CodeSystemError, "java.lang.RuntimeException: message size exceeded", TooLarge},
	{CodeNotSupported, "", MessageRefused},

	// HookUtils.handleLmqQuota returns this in 5.5 with enableLmqQuota=true. Earlier brokers define
	// the response with code 1, but never send it.
	{CodeLMQQuotaExceeded, "", LMQQuotaExceeded},
	{CodeSystemError, "[LMQ_CONSUME_QUEUE_NUM_EXCEEDED]", LMQQuotaExceeded},
}

// Outcome classifies an error response to a send. Busy, Unavailable and Forbidden have the same
// meaning for all other requests.
func (e *ResponseError) Outcome() SendOutcome {
	for i := range sendErrors {
		if a := &sendErrors[i]; a.code == e.Code && strings.HasPrefix(e.Remark, a.remark) {
			return a.outcome
		}
	}
	// These are mostly broker exceptions, which have code 1 and may occur after the append.
	return Unexplained
}
