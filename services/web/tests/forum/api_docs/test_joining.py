"""Joining OpenAPI documents whose names collide."""

from typing import Any

from board_web.forum.api_docs import joining, tags
from board_web.gateway.routing.routes import Service

SERVICES = {
    "article": Service("article", "", ("/v1/articles",)),
    "a-shop": Service("a-shop", "", ("/a-shop/v1/articles",)),
}


def reference(name: str) -> dict[str, str]:
    return {"$ref": f"#/components/schemas/{name}"}


def document(id_type: str) -> dict[str, Any]:
    """Return a document whose List is equal in every service, although its items differ."""
    schemas = {
        "List": {"items": reference("Item")},
        "Item": {"properties": {"id": {"type": id_type}, "parent": reference("Item")}},
        "Problem": {"type": "object"},
        "Outbox": {"type": "object"},
    }
    paths = {
        "/v1/articles": {"get": {"operationId": "list", "responses": {"200": reference("List"), "400": reference("Problem")}}},
        "/v1/outbox": {"get": {"operationId": "outbox", "responses": {"200": reference("Outbox")}}},
    }
    return {"paths": paths, "components": {"schemas": schemas}}


def joined() -> dict[str, Any]:
    return joining.join(SERVICES, {"a-shop": document("integer"), "article": document("string")})


def test_each_service_keeps_its_own_schemas_and_internal_ones_are_left_out() -> None:
    assert joined()["components"]["schemas"] == {
        "List": {"items": reference("Item")},
        "Item": {"properties": {"id": {"type": "string"}, "parent": reference("Item")}},
        "Problem": {"type": "object"},
        "AShopList": {"items": reference("AShopItem")},
        "AShopItem": {"properties": {"id": {"type": "integer"}, "parent": reference("AShopItem")}},
    }


def test_a_users_service_gets_its_public_path_a_prefix_and_its_own_tag() -> None:
    result = joined()
    tags.add_to(result)
    assert list(result["paths"]) == ["/v1/articles", "/a-shop/v1/articles"]
    assert [tag["name"] for tag in result["tags"]] == ["Posts", "a-shop"]
    operation = result["paths"]["/a-shop/v1/articles"]["get"]
    assert operation["operationId"] == "a_shop_list"
    assert operation["responses"] == {"200": reference("AShopList"), "400": reference("Problem")}
