"""Implements the 64-bit XXH3 hash, without a seed and for 4 bytes or more, because Kafka hashes a group's topics with it.

All constants, shifts and positions in `TABLE` are those of the xxHash specification. `metadata_hash` is the caller.
"""

import struct

MASK, LOW = 2**64 - 1, 2**32 - 1  # These keep the low 64 and 32 bits, since Python's integers do not overflow.
PRIMES_32 = (0x9E3779B1, 0x85EBCA77, 0xC2B2AE3D)
PRIMES_64 = (0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9, 0x85EBCA77C2B2AE63, 0x27D4EB2F165667C5)
MIXERS = (0x165667919E3779F9, 0x9FB21C651E98DF25)
TABLE = bytes.fromhex(  # The specification calls these bytes the default secret.
    "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221"
    "b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8"
    "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb"
    "170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e"
)
STRIPE_BYTES, STRIPES_PER_BLOCK = 64, 16
_pair, _stripe = struct.Struct("<2Q").unpack_from, struct.Struct("<8Q").unpack_from  # They read 2 and 8 words of 64 bits.


def xxh3_64(data: bytes) -> int:
    """The hash as an unsigned number. Each range of lengths has a method of its own."""
    size = len(data)
    assert size >= 4, "shorter inputs have methods that are left out"
    if size <= 8:
        return _hash_4_to_8_bytes(data)
    if size <= 16:
        low = _little_endian(data[:8]) ^ _little_endian(TABLE[24:32]) ^ _little_endian(TABLE[32:40])
        high = _little_endian(data[-8:]) ^ _little_endian(TABLE[40:48]) ^ _little_endian(TABLE[48:56])
        return _avalanche(size + int.from_bytes(low.to_bytes(8, "little"), "big") + high + _fold(low, high))
    total = size * PRIMES_64[0]
    if size <= 128:
        for pair in range((size - 1) // 32 + 1):
            total += _mix(_pair(data, 16 * pair), 32 * pair) + _mix(_pair(data, size - 16 * (pair + 1)), 32 * pair + 16)
    elif size <= 240:
        total = _avalanche(total + sum(_mix(_pair(data, at), at) for at in range(0, 128, 16)))
        total += sum(_mix(_pair(data, at), at - 125) for at in range(128, size - 15, 16)) + _mix(_pair(data, size - 16), 119)
    else:
        lanes = _accumulate(data)
        total += sum(_mix(lanes[lane : lane + 2], 11 + 8 * lane) for lane in range(0, 8, 2))
    return _avalanche(total)


def _hash_4_to_8_bytes(data: bytes) -> int:
    value = _little_endian(data[-4:] + data[:4]) ^ _little_endian(TABLE[8:16]) ^ _little_endian(TABLE[16:24])
    value ^= (value << 49 | value >> 15) ^ (value << 24 | value >> 40)
    value = value * MIXERS[1] & MASK
    value = (value ^ ((value >> 35) + len(data))) * MIXERS[1] & MASK
    return value ^ value >> 28


def _accumulate(data: bytes) -> tuple[int, ...]:
    """Fold an input of more than 240 bytes into eight 64-bit accumulators (lanes), one stripe at a time."""
    lanes = [PRIMES_32[2], *PRIMES_64[:4], PRIMES_32[1], PRIMES_64[4], PRIMES_32[0]]

    def add(position: int, table_position: int) -> None:
        for lane, (value, key) in enumerate(zip(_stripe(data, position), _stripe(TABLE, table_position), strict=True)):
            keyed = value ^ key
            lanes[lane ^ 1] += value
            lanes[lane] += (keyed & LOW) * (keyed >> 32)

    for stripe in range((len(data) - 1) // STRIPE_BYTES):
        add(stripe * STRIPE_BYTES, stripe % STRIPES_PER_BLOCK * 8)
        if (stripe + 1) % STRIPES_PER_BLOCK == 0:  # Scramble the lanes after each block.
            for lane, key in enumerate(_stripe(TABLE, 128)):
                value = lanes[lane] & MASK
                lanes[lane] = (value ^ value >> 47 ^ key) * PRIMES_32[0]
    add(len(data) - STRIPE_BYTES, 121)  # The last stripe, which may overlap the previous one.
    return tuple(value & MASK for value in lanes)


def _little_endian(data: bytes) -> int:
    return int.from_bytes(data, "little")


def _fold(left: int, right: int) -> int:
    product = left * right
    return product & MASK ^ product >> 64  # The low half of the 128-bit product, XOR its high half.


def _mix(values: tuple[int, ...], table_position: int) -> int:
    left, right = _pair(TABLE, table_position)
    return _fold(values[0] ^ left, values[1] ^ right)


def _avalanche(value: int) -> int:
    value &= MASK
    value = (value ^ value >> 37) * MIXERS[0] & MASK
    return value ^ value >> 32
