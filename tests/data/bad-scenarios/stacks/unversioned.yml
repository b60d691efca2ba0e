services: {web: {image: "shop/web:1"}}
