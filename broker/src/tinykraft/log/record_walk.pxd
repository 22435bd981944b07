# The C types with which Cython compiles record_walk.py. Python never reads this file.
# It declares no pointer: the payload is a typed memoryview, whose every index is checked.

cimport cython
from libc.stdint cimport int64_t

ctypedef const unsigned char[::1] Bytes
cdef int64_t _BYTES_PER_WORK


@cython.final
cdef class WalkedRecord:
    cdef readonly int64_t timestamp_delta, offset_delta, start, after_timestamp, end
    cdef readonly bytes key
    cdef readonly bint is_tombstone


@cython.final
cdef class RecordWalk:
    cdef object _payload
    cdef Bytes _bytes
    cdef int64_t _count, _position, _pause_index, _timestamp_delta, _timestamp_byte
    cdef readonly int64_t index, first_timestamp_delta, min_timestamp_delta, max_timestamp_delta
    cdef readonly bint is_done, all_have_keys, is_numbered

    @cython.locals(work_left=int64_t)
    cpdef int64_t advance(self, int64_t work_max, list records)

    @cython.locals(data=Bytes, record=WalkedRecord, next_index=int64_t, start=int64_t, at=int64_t, end=int64_t,
                   raw_length=int64_t, second_byte=int64_t)
    cdef _read_records(self, list records)

    @cython.locals(after_timestamp=int64_t, raw_offset_delta=int64_t, raw_key_length=int64_t, raw_value_length=int64_t,
                   second_byte=int64_t)
    cdef inline int64_t _read_fields(self, Bytes data, int64_t at, WalkedRecord record)

    @cython.locals(byte=int64_t, is_negative=int64_t, delta=int64_t, bits=int64_t)
    cdef int64_t _read_timestamp(self, int64_t at)

    @cython.locals(raw_count=int64_t, count=int64_t, field=int64_t, raw_length=int64_t)
    cdef int64_t _skip_headers(self, int64_t at)

    @cython.locals(raw_length=int64_t)
    cdef (int64_t, int64_t) _read_length(self, int64_t at)

    @cython.locals(raw=int64_t, bits=int64_t, byte=int64_t)
    cdef (int64_t, int64_t) _read_varint(self, int64_t at)


cdef int64_t _signed(int64_t raw)
