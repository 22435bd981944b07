"""Released names of the port to `__consumer_offsets`, which `coordinator.ports` owns."""

from tinykraft.coordinator.ports import CoordinatorLog, KeyValue

__all__ = ["NOT_APPENDED", "KeyValue", "OffsetsLog"]

OffsetsLog = CoordinatorLog
NOT_APPENDED = -1
